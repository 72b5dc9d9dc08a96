/**
 * Starts, awaits and stops nodes for the tests and benchmarks in TypeScript. Callers choose the flags and settings.
 * It imports only Node.js's modules, because comparison/users compiles it into its own `dist`.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** Arguments of `setpriv`, with which the kernel kills a program when its parent ends. */
export const END_WITH_PARENT = ["--pdeathsig", "KILL", "--"];
export const PORTS_PER_RANGE = 50;

/** Below the ports that Linux gives to outgoing connections. */
const PORTS = { min: 12_000, max: 32_000 };
const PORT_ATTEMPTS_MAX = 1_000;
const PROBE_MS_MAX = 10_000;
const LOG_LINES_SHOWN = 50;

export interface Launch {
  /** By default, the binary under test. */
  readonly binary?: string;
  readonly args: readonly string[];
  /** The whole environment. */
  readonly env: NodeJS.ProcessEnv;
  readonly cwd?: string;
  /** Makes the kernel kill the process when this one ends, even while the process is frozen. */
  readonly endsWithParent?: boolean;
}

export interface Polling {
  readonly intervalMs: number;
  readonly timeoutMs: number;
}

/** A process of `roomkeeper serve` or `roomkeeper dev`. It can be launched again after it has stopped. */
export class NodeProcess {
  readonly name: string;
  /** Each launch appends to this file. */
  readonly log: string;
  readonly #polling: Polling;
  #child: ChildProcess | undefined;
  #isMeantToRun = false;

  /** The default timeout only ends a wait that hangs. */
  constructor(name: string, log: string, polling: Polling = { intervalMs: 50, timeoutMs: 300_000 }) {
    this.name = name;
    this.log = log;
    this.#polling = polling;
  }

  /** Undefined from the call of `stop` on. */
  get pid(): number | undefined {
    return this.#isMeantToRun ? this.#child?.pid : undefined;
  }

  /** Stays true until the process has exited. */
  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  launch({ binary = binaryUnderTest(), args, env, cwd, endsWithParent }: Launch): void {
    // A file and no pipe: tests read process ids from the log, which must not lag behind the nodes.
    const log = openSync(this.log, "a");
    const run = (program: string, words: readonly string[]): ChildProcess =>
      spawn(program, words, { env, cwd, stdio: ["ignore", log, log] });
    this.#child = endsWithParent ? run("setpriv", [...END_WITH_PARENT, binary, ...args]) : run(binary, args);
    this.#isMeantToRun = true;
    closeSync(log);
  }

  /** Waits until a GET of this URL succeeds. */
  waitForAnswer(url: string): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const response = await fetch(url, { signal: AbortSignal.timeout(PROBE_MS_MAX) });
      await response.text();
      return response.ok;
    };
    return this.#waitUntil(`answer ${url}`, () => probe().catch(() => false));
  }

  waitForOutput(text: string): Promise<void> {
    return this.#waitUntil(`print "${text}"`, () => this.readOutput().includes(text));
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#child?.kill(signal);
  }

  /** With SIGTERM, a node hands over its shards and dismisses its clients first. */
  async stop(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#isMeantToRun = false;
    if (this.#child?.kill(signal)) await once(this.#child, "exit");
  }

  /** Throws if the process has ended by itself. */
  checkRunning(): void {
    if (!this.#isMeantToRun || this.isRunning) return;
    throw new Error(`${this.name} ended with ${this.#child?.exitCode ?? this.#child?.signalCode}. ${this.#describeLog()}`);
  }

  readOutput(): string {
    return readFileSync(this.log, "utf8");
  }

  lastLogLines(count: number): string[] {
    return this.readOutput().trimEnd().split("\n").slice(-count);
  }

  #describeLog(): string {
    return [`The end of ${this.log}:`, ...this.lastLogLines(LOG_LINES_SHOWN)].join("\n");
  }

  async #waitUntil(goal: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const { intervalMs, timeoutMs } = this.#polling;
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      this.checkRunning();
      if (await isDone()) return;
      if (!this.#isMeantToRun) throw new Error(`${this.name} was stopped before it could ${goal}`);
      if (performance.now() > deadline) throw new Error(`${this.name} did not ${goal} in ${timeoutMs / 1_000} s. ${this.#describeLog()}`);
      await sleep(intervalMs);
    }
  }
}

export function binaryUnderTest(): string {
  const binary = process.env["ROOMKEEPER_BIN"];
  if (!binary) throw new Error("ROOMKEEPER_BIN: expected the path of the binary `roomkeeper`; `make` sets it");
  return binary;
}

/** Nodes take settings from the variables that this omits, and refuse those that they do not know. */
export function environmentWithoutSettings(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ROOMKEEPER_")));
}

/** The flags for three consecutive ports on loopback: for clients, peers and operators. */
export function listenFlags(firstPort: number): string[] {
  return ["--listen", "--listen-peer", "--listen-admin"].flatMap((flag, at) => [flag, `127.0.0.1:${firstPort + at}`]);
}

/** Returns the first of `count` consecutive free ports. Other tests avoid them as long as this process lives. */
export async function freePorts(count = PORTS_PER_RANGE): Promise<number> {
  for (let attempt = 0; attempt < PORT_ATTEMPTS_MAX; attempt++) {
    const first = PORTS.min + PORTS_PER_RANGE * randomInt(Math.floor((PORTS.max - PORTS.min - count) / PORTS_PER_RANGE));
    const ports = Array.from({ length: count }, (_, index) => first + index);
    const ranges = ports.filter((port) => port % PORTS_PER_RANGE === 0);
    if ((await holdsForAll(ranges, claimRange)) && (await holdsForAll(ports, isFree))) return first;
  }
  throw new Error(`found no ${count} consecutive free ports from ${PORTS.min} to ${PORTS.max}`);
}

async function holdsForAll(ports: readonly number[], check: (port: number) => Promise<boolean>): Promise<boolean> {
  return (await Promise.all(ports.map(check))).every(Boolean);
}

/** Binds the range's first port for UDP, which no node uses. launcher.py and the Rust tests claim their ranges in the same way. */
function claimRange(first: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4").unref();
    socket.once("error", () => socket.close(() => resolve(false)));
    socket.bind({ address: "127.0.0.1", port: first, exclusive: true }, () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
