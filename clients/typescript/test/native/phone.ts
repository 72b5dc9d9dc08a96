/**
 * A phone without a phone: Hermes runs Metro's bundle, and this process does the work of the native modules.
 *
 * Hermes has no input or output besides `print`, but Expo's modules have synchronous functions. So it runs under its debugger, `hdb`:
 * the program prints a request and pauses, and the host assigns the reply to a variable and lets it continue.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Remote } from "../support/site.js";
import { Engine } from "./host/engine.js";
import { Files } from "./host/files.js";
import { Network } from "./host/network.js";
import { Sqlite } from "./host/sqlite.js";
import { decode, encode, MARK, type Result, resultOf, type Services, type ToHermes, type ToHost, type Turn, unwrap } from "./messages.js";
import type { Program } from "./phone/program.js";
import { DEBUGGER } from "./project.js";

export class Phone {
  readonly services: Services;
  readonly program = remote<Program>((name, args) => this.#run(name, args));
  /** Uncaught errors, unhandled rejections, and the console's warnings and errors. */
  readonly problems: string[] = [];
  /** Android runs no timers while an app is in the background. */
  areTimersPaused = false;
  readonly #hermes: ChildProcessWithoutNullStreams;
  readonly #ended: Promise<unknown>;
  readonly #inbox: ToHermes[] = [];
  readonly #running = new Map<number, (result: Result) => void>();
  #nextId = 1;
  /** Set while Hermes waits for messages. */
  #wake: (() => void) | undefined;

  /** @param home the app's folder, which outlasts the process */
  constructor(
    bundle: string,
    readonly home: string,
  ) {
    const network = new Network((name, payload) => this.emit(name, payload));
    this.services = { engine: new Engine(), files: new Files(home), network, sqlite: new Sqlite() };
    this.#hermes = spawn(DEBUGGER, ["--lazy", bundle]);
    this.#hermes.stdin.on("error", () => {
      // Hermes has ended, which fails the running calls.
    });
    createInterface(this.#hermes.stdout).on("line", (line) => {
      if (line.startsWith(MARK)) void this.#receive(decode(line.slice(MARK.length)));
      else if (!/^(Break on 'debugger'|undefined$|Continuing)/.test(line)) this.problems.push(line);
    });
    this.#ended = once(this.#hermes, "close").then(() => {
      network.end();
      for (const settle of this.#running.values()) settle({ error: `Hermes has ended: ${this.problems.join("\n")}` });
    });
  }

  /** Sends an event of the operating system. */
  emit(name: string, payload: object): void {
    this.#post({ kind: "event", name, payload });
  }

  async kill(): Promise<void> {
    this.#hermes.kill("SIGKILL");
    await this.#ended;
  }

  #run(name: string, args: unknown[]): Promise<unknown> {
    const id = this.#nextId++;
    this.#post({ kind: "run", id, name, args });
    return new Promise<Result>((resolve) => this.#running.set(id, resolve)).then(unwrap);
  }

  #post(message: ToHermes): void {
    this.#inbox.push(message);
    this.#wake?.();
  }

  async #receive(message: ToHost): Promise<void> {
    switch (message.kind) {
      case "call": {
        const { id, service, method, args } = message;
        const target = this.services[service];
        const result = await resultOf(() => Reflect.apply(Reflect.get(target, method), target, args));
        return id === undefined ? this.#resume(result) : this.#post({ kind: "result", id, result });
      }
      case "wait":
        if (this.#inbox.length === 0) await this.#sleep(this.areTimersPaused ? undefined : message.ms);
        return this.#resume({ value: { messages: this.#inbox.splice(0), areTimersPaused: this.areTimersPaused } satisfies Turn });
      case "result":
        this.#running.get(message.id)?.(message.result);
        this.#running.delete(message.id);
        return;
      case "problem":
        this.problems.push(message.text);
        return;
    }
  }

  async #sleep(ms: number | undefined): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      if (ms !== undefined) timer = setTimeout(resolve, ms).unref();
    });
    clearTimeout(timer);
    this.#wake = undefined;
  }

  #resume(result: Result): void {
    this.#hermes.stdin.write(`exec void (globalThis.hostReply = ${JSON.stringify(encode(result))})\ncontinue\n`);
  }
}

export function remote<T>(call: (name: string, args: unknown[]) => Promise<unknown>): Remote<T> {
  return new Proxy({} as Remote<T>, {
    // `await` looks for `then`.
    get: (_, name: string) => (name === "then" ? undefined : (...args: unknown[]) => call(name, args)),
  });
}
