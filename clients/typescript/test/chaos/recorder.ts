/** Collects a run's history, and writes the files that explain a failure. */
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { History } from "./history.js";

export class Recorder {
  readonly history: History = { written: [], sightings: [], logs: {}, views: [] };
  /** Uncaught errors and crashes of pages. */
  readonly pageErrors: string[] = [];

  constructor(readonly folder: string) {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
  }

  /** Adds a line to the timeline. Its time sorts with those in the nodes' logs. */
  note(source: string, text: string): void {
    appendFileSync(join(this.folder, "timeline.log"), `${new Date().toISOString()} ${source}: ${text}\n`);
  }

  /** Adds a line to the timeline, and prints it. */
  announce(text: string): void {
    this.note("run", text);
    process.stdout.write(`${text}\n`);
  }

  saveHistory(): void {
    writeFileSync(join(this.folder, "history.json"), JSON.stringify(this.history));
  }
}
