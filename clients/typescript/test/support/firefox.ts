/** Drives Firefox over WebDriver BiDi. Playwright needs its own build of Firefox, or commands that the ESR lacks. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { WebSocket } from "ws";
import type { ScriptedPage } from "./site.js";

type Reply = { type: "success"; result: unknown } | { type: "error"; message: string };
type Evaluation = { type: "success"; result: { value?: string } } | { type: "exception"; exceptionDetails: { text: string } };

export class Firefox {
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #nextId = 1;

  private constructor(
    private readonly socket: WebSocket,
    private readonly ended: Promise<void>,
  ) {
    socket.on("message", (data) => {
      const reply = JSON.parse(String(data)) as Reply & { id: number };
      this.#waiting.get(reply.id)?.(reply);
      this.#waiting.delete(reply.id);
    });
    socket.on("close", () => {
      for (const settle of this.#waiting.values()) settle({ type: "error", message: "Firefox has ended" });
    });
  }

  static async start(program: string, preferences: Record<string, unknown>): Promise<Firefox> {
    const profile = mkdtempSync(join(tmpdir(), "roomkeeper-firefox-"));
    const lines = Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
    writeFileSync(join(profile, "user.js"), lines.join(""));
    const command = [program, "--headless", "--no-remote", "--remote-debugging-port=0", "--profile", profile, "about:blank"];
    // The kernel ends Firefox if the test is killed.
    const child = spawn("setpriv", ["--pdeathsig", "KILL", "--", ...command], {
      env: { PATH: process.env["PATH"], HOME: profile, MOZ_CRASHREPORTER_DISABLE: "1" },
      stdio: ["ignore", "ignore", "pipe"],
    });
    const ended = once(child, "close").then(() => rmSync(profile, { recursive: true }));
    const socket = new WebSocket(`${await readAddress(child)}/session`);
    await once(socket, "open");
    const firefox = new Firefox(socket, ended);
    await firefox.#send("session.new", { capabilities: {} });
    return firefox;
  }

  /** A tab in the background runs scripts, but draws nothing. */
  async newPage({ background = true } = {}): Promise<ScriptedPage> {
    const { context } = await this.#send<{ context: string }>("browsingContext.create", { type: "tab", background });
    return {
      goto: (url) => this.#send("browsingContext.navigate", { context, url, wait: "complete" }),
      evaluate: async (expression) => {
        const outcome = await this.#send<Evaluation>("script.evaluate", { expression, target: { context }, awaitPromise: true });
        if (outcome.type === "exception") throw new Error(outcome.exceptionDetails.text);
        return outcome.result.value;
      },
    };
  }

  async close(): Promise<void> {
    await this.#send("browser.close", {});
    await this.ended;
  }

  async #send<Result>(method: string, params: object): Promise<Result> {
    const id = this.#nextId++;
    const reply = await new Promise<Reply>((resolve, reject) => {
      this.#waiting.set(id, resolve);
      this.socket.send(JSON.stringify({ id, method, params }), (error) => error && reject(error));
    });
    if (reply.type === "error") throw new Error(`${method}: ${reply.message}`);
    return reply.result as Result;
  }
}

function readAddress(firefox: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = "";
    firefox.stderr!.on("data", (text) => {
      output = `${output.slice(-4_000)}${text}`;
      const address = /WebDriver BiDi listening on (\S+)\n/.exec(output)?.[1];
      if (address) resolve(address);
    });
    firefox.once("exit", () => reject(new Error(`Firefox did not start:\n${output}`)));
  });
}
