/** Two SDK clients that keep chatting while a test disturbs the cluster. */
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";

import type { Operator } from "./checks.js";
import { Program, quote } from "./dist.js";
import type { Network } from "./network.js";

const ROOM = "chat";

export class Chat {
  readonly #program: Program;

  /** Trusts the authority in the file `ca`. */
  constructor(network: Network, urls: string[], ca: string, token: string) {
    const node = [process.execPath, join(import.meta.dirname, "../programs/chat.mjs")];
    this.#program = new Program(`exec ${quote([...network.enter, "env", `NODE_EXTRA_CA_CERTS=${ca}`, ...node, token, ROOM, ...urls])}`);
    onTestFinished(() => this.#program.stop());
  }

  /** Waits until ten more messages have been acknowledged and delivered. */
  async continues(): Promise<void> {
    await this.#prints(`read line ${this.#lines("acked").length + 10}\n`);
  }

  /** Stops the writer. The reader must have received each acknowledged message once, and in order. */
  async finish(): Promise<void> {
    await this.continues();
    this.#program.write("");
    await this.#prints(" ms\n");
    console.log(`The chat of ${this.#lines("acked").length} messages has ${await this.#program.says(/finished.*/)}.`);
    await expect.poll(() => this.#lines("read")).toEqual(this.#lines("acked"));
    await this.#program.stop();
  }

  /** The room must hold exactly the acknowledged messages. */
  async expectStored(operator: Operator): Promise<void> {
    const exported = await operator.roomkeeper("room", "export", ROOM);
    expect(exported.match(/\bline \d+/g)).toEqual(this.#lines("acked"));
  }

  /** Fails at once if the program does. */
  async #prints(text: string): Promise<void> {
    await Promise.race([expect.poll(() => this.#program.output).toContain(text), this.#program.ends()]);
  }

  #lines(verb: "acked" | "read"): string[] {
    return this.#program.output.match(new RegExp(`(?<=^${verb} ).*`, "gm")) ?? [];
  }
}
