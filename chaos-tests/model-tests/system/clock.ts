/** The wall clock of a sequence: that of its nodes, and that of this process, which signs the tokens and runs the devices. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { reloadSdk } from "./sdk.js";

export const DAY_MS = 86_400_000;
/** The ends of mutes and restrictions. Every jump passes the brief one, and none the lasting one. */
export const ENDS = { brief: Date.now() + 20 * DAY_MS, lasting: Date.now() + 10_000 * DAY_MS };

const SOURCE = join(import.meta.dirname, "../../tests/e2e/wrong_clock.c");
const realNow = Date.now;

export class Clock {
  /** What a new process needs in order to follow this clock. */
  env: NodeJS.ProcessEnv = {};

  constructor(private readonly folder: string) {}

  async setAhead(ms: number): Promise<void> {
    const library = join(this.folder, "clock.so");
    await promisify(execFile)("cc", ["-shared", "-fPIC", SOURCE, "-ldl", "-o", library]);
    this.env = { LD_PRELOAD: library, CLOCKS: this.folder, CLOCK_AHEAD_S: String(ms / 1_000) };
    Date.now = () => realNow() + ms;
  }

  async reset(): Promise<void> {
    if (Date.now === realNow) return;
    Date.now = realNow;
    await reloadSdk();
  }
}
