/** Follows a page of the manual, and reports where it differs from what happens. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { onTestFinished } from "vitest";

import { PATIENCE_MS } from "../program.js";
import { matchOutput } from "./output.js";
import { type Command, type Step, stepsOf } from "./page.js";
import { Sandbox } from "./sandbox.js";
import { Shell } from "./shell.js";

const POLL_MS = 20;

interface Failure {
  reason: string;
  output: string;
  /** Whether the later commands cannot run. */
  isFatal: boolean;
}

/** Returns one report for each command that fails. Call it within a test, whose end stops the page's processes. */
export async function runPage(name: string, markdown: string): Promise<string[]> {
  const steps = stepsOf(markdown);
  const needsPython = steps.some(({ text }) => /\b(python3?|uvicorn|pytest)\b/.test(text));
  const sandbox = await Sandbox.create();
  onTestFinished(() => sandbox.remove());
  const shell = new Shell(sandbox.home, sandbox.root, sandbox.environment(needsPython));
  onTestFinished(() => shell.stop());

  const runner = new StepRunner(sandbox, shell);
  const reports: string[] = [];
  for (const [index, step] of steps.entries()) {
    if (step.kind === "file") {
      runner.write(step.path, step.text);
      continue;
    }
    const isBackground = /&\s*(#.*)?$/.test(step.text);
    const failure = isBackground ? await runner.start(step) : await runner.run(step, showsFailure(step, steps[index + 1]));
    if (failure) reports.push(describe(name, step, failure));
    if (failure?.isFatal) break;
  }
  return reports;
}

function showsFailure(command: Command, next: Step | undefined): boolean {
  return command.expected.some((line) => /error/i.test(line)) || next?.text === "echo $?";
}

function describe(page: string, { line, text, expected }: Command, { reason, output }: Failure): string {
  return [`${page}:${line}: ${reason}`, `$ ${text}`, "--- expected", ...expected, "--- real", output].join("\n");
}

class StepRunner {
  readonly #sandbox: Sandbox;
  readonly #shell: Shell;
  /** The real id for each generated id that the page has shown so far. */
  readonly #ids = new Map<string, string>();

  constructor(sandbox: Sandbox, shell: Shell) {
    this.#sandbox = sandbox;
    this.#shell = shell;
  }

  write(path: string, text: string): void {
    const file = join(this.#sandbox.home, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, this.#toReal(text));
  }

  async run({ text, expected }: Command, mayFail: boolean): Promise<Failure | undefined> {
    const outcome = await this.#shell.run(this.#toReal(text));
    const output = this.#sandbox.toShown(outcome.output());
    if (outcome.status === undefined) return { reason: "the command hangs, or has ended the shell", output, isFatal: true };
    if (outcome.status !== 0 && !mayFail) return { reason: `exit status ${outcome.status}`, output, isFatal: false };
    return this.#accept(expected, output) ? undefined : { reason: "the output differs", output, isFatal: false };
  }

  /** Starts a background job, and waits until the expected lines are among its output. */
  async start({ text, expected }: Command): Promise<Failure | undefined> {
    const outcome = await this.#shell.run(this.#toReal(text));
    const deadline = Date.now() + PATIENCE_MS;
    for (;;) {
      // Asked first, so that the output of a job that has ended is complete.
      const isRunning = outcome.status === 0 && (await this.#shell.isLastJobRunning());
      const output = this.#sandbox.toShown(outcome.output());
      if (outcome.status === 0 && this.#accept(["…", ...expected, "…"], output)) return undefined;
      if (!isRunning || Date.now() > deadline) return { reason: "the output did not appear", output, isFatal: true };
      await sleep(POLL_MS);
    }
  }

  /** Returns whether the output matches, and if so remembers its ids. */
  #accept(expected: string[], output: string): boolean {
    const ids = matchOutput(expected, output);
    for (const [shown, real] of ids ?? []) this.#ids.set(shown, real);
    return ids !== undefined;
  }

  #toReal(text: string): string {
    let result = this.#sandbox.toReal(text);
    for (const [shown, real] of this.#ids) result = result.replaceAll(shown, real);
    return result;
  }
}
