/** A running container of the image. */
import { basename } from "node:path";

import type { Box } from "./box.js";
import type { Operator } from "./checks.js";
import { artifact, quote } from "./dist.js";

export const VERSION = artifact(/^roomkeeper-chart-/).replace(/^roomkeeper-chart-|\.tgz$/g, "");

export class Container implements Operator {
  /** @param enter the start of a command that runs in the container, with its input */
  constructor(
    private readonly box: Box,
    private readonly enter: string,
  ) {}

  exec(...command: string[]): Promise<string> {
    return this.box.shell(`${this.enter} ${quote(command)}`);
  }

  roomkeeper(...args: string[]): Promise<string> {
    return this.exec("roomkeeper", ...args);
  }

  async example(path: string): Promise<string> {
    const copy = `/dev/shm/${basename(path)}`;
    await this.box.shell(`${this.enter} tee ${copy} </mnt/repository/examples/${path}`);
    return copy;
  }

  /** A token for all rooms, signed with this file of the node's set-up. */
  async token(file = "token.key", id = "main"): Promise<string> {
    const key = `${(await this.exec("printenv", "ROOMKEEPER_SETUP_DIR")).trim()}/${file}`;
    const rights = ["--rooms", "*", "--actions", "create,publish,subscribe,history,presence"];
    return (await this.roomkeeper("token", "create", "--key", key, "--kid", id, "--sub", "ann", ...rights)).trim();
  }
}
