import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, symlinkSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";

import { binaryUnderTest, freePorts, PORTS_PER_RANGE } from "../../../../tools/launcher.js";
import { repository } from "../program.js";

const FIRST_SHOWN_PORT = 7700;
const SHOWN_HOME = "/home/ann";

/** Keeps the nodes small, and keeps a busy machine from looking like a failure. */
const NODE_SETTINGS = {
  ROOMKEEPER_CLUSTER_SHARDS: "4",
  ROOMKEEPER_DISK_BALLAST: "0",
  ROOMKEEPER_DISK_STALL_MAX: "60s",
  ROOMKEEPER_FAILOVER_SUSPECT_AFTER: "60s",
  ROOMKEEPER_FAILOVER_QUORUM_AGE_MAX: "60s",
  ROOMKEEPER_GATEWAY_COMMAND_TIMEOUT: "25s",
};

/** The folder, ports and environment of one page, which it shares with no other test. */
export class Sandbox {
  readonly root = realpathSync(mkdtempSync(join(tmpdir(), "roomkeeper-manual-")));
  /** The reader's home and working directory. It starts empty. */
  readonly home = join(this.root, "home");
  /** The real ports for 7700 to 7799. */
  readonly #ports: number[];

  static async create(): Promise<Sandbox> {
    const ranges = [await freePorts(), await freePorts()];
    return new Sandbox(ranges.flatMap((first) => Array.from({ length: PORTS_PER_RANGE }, (_, index) => first + index)));
  }

  private constructor(ports: number[]) {
    this.#ports = ports;
    mkdirSync(this.home);
    symlinkSync(join(repository, "node_modules"), join(this.root, "node_modules"));
  }

  /** Inherits only `PATH`, so that no example finds the developer's profile, proxy or cloud credentials. */
  environment(needsPython: boolean): NodeJS.ProcessEnv {
    const path = [join(import.meta.dirname, "bin")];
    if (needsPython) {
      const python = execFileSync(join(repository, "tools/python.sh"), { encoding: "utf8" });
      path.push(join(python.trim(), "bin"));
    }
    return {
      ...NODE_SETTINGS,
      PATH: [...path, process.env["PATH"]].join(delimiter),
      HOME: this.home,
      USER: "ann",
      LANG: "C.UTF-8",
      TZ: "UTC",
      NO_COLOR: "1",
      PYTHONPATH: join(repository, "clients/python/src"),
      PYTHONUNBUFFERED: "1",
      PYTHONDONTWRITEBYTECODE: "1",
      MANUAL_BINARY: resolve(binaryUnderTest()),
      MANUAL_PORT: String(this.#ports[0]),
      ROOMKEEPER_URL: `http://127.0.0.1:${this.#ports[0]}`,
    };
  }

  /** Puts the real ports into a command or file. Digits between hyphens belong to a UUID. */
  toReal(text: string): string {
    return text.replace(/(?<!-)\b77\d\d\b/g, (port) => String(this.#ports[Number(port) - FIRST_SHOWN_PORT]));
  }

  /** Puts the page's ports and home into real output. */
  toShown(output: string): string {
    return output.replaceAll(this.home, SHOWN_HOME).replace(/\b\d{5}\b/g, (number) => {
      const index = this.#ports.indexOf(Number(number));
      return index < 0 ? number : String(FIRST_SHOWN_PORT + index);
    });
  }

  async remove(): Promise<void> {
    await rm(this.root, { recursive: true, force: true, maxRetries: 10 });
  }
}
