/** Three real nodes for all tests: the binary that ROOMKEEPER_BIN names. Each test uses rooms of its own. */
import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestProject } from "vitest/node";

declare module "vitest" {
  interface ProvidedContext {
    /** First client port; those of the other nodes are 10 and 20 higher. */
    port: number;
    /** What `roomkeeper dev` has printed. */
    log: string;
  }
}

/**
 * Keeps a busy or stalled machine from moving shards. A killed node is still replaced at once, because its port refuses connections.
 * Raft's timers are the fallback when that fails, so they stay within a test's time limit: a follower campaigns after 5 to 6 s.
 * chaos-tests/src/cluster/timers.rs has the list for the Rust tests.
 */
const RELAXED_TIMERS = {
  ROOMKEEPER_FAILOVER_SUSPECT_AFTER: "60s",
  ROOMKEEPER_FAILOVER_QUORUM_AGE_MAX: "60s",
  ROOMKEEPER_DISK_STALL_MAX: "60s",
  ROOMKEEPER_RAFT_SHARD_ELECTION_MIN: "2s",
  ROOMKEEPER_RAFT_SHARD_ELECTION_MAX: "3s",
  ROOMKEEPER_RAFT_META_ELECTION_MIN: "2s",
  ROOMKEEPER_RAFT_META_ELECTION_MAX: "3s",
  // A request outlasts such an election.
  ROOMKEEPER_GATEWAY_HOLD: "20s",
  ROOMKEEPER_GATEWAY_COMMAND_TIMEOUT: "25s",
  // Otherwise shards return to a restarted node during a later test.
  ROOMKEEPER_PLACEMENT_RESTORE_AFTER: "10m",
};

export default async function setup(project: TestProject, ...flags: string[]): Promise<() => Promise<void>> {
  const { port, log, stop } = await startNodes(3, {}, ...flags);
  project.provide("port", port);
  project.provide("log", log);
  return stop;
}

/** Starts nodes on free ports; returns when they answer. Those that die are started again after a second. */
export async function startNodes(count: number, settings: Record<string, string> = {}, ...flags: string[]) {
  const binary = process.env["ROOMKEEPER_BIN"];
  if (!binary) throw new Error("ROOMKEEPER_BIN: expected the path of the binary `roomkeeper`; `make sdk` sets it");
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-sdk-"));
  const log = join(folder, "dev.log");
  const port = await freePorts();
  const args = ["dev", "--nodes", String(count), "--port", String(port), "--data", join(folder, "data"), "--restart-after", "1s", ...flags];
  // Nodes take settings from such variables, and refuse those that they do not know.
  const others = Object.entries(process.env).filter(([name]) => !name.startsWith("ROOMKEEPER_"));
  // An idle node works the more, the more shards it has.
  const env = { ...Object.fromEntries(others), ROOMKEEPER_CLUSTER_SHARDS: "8", ...RELAXED_TIMERS, ...settings };
  let stopNodes = await run(binary, args, env, log, "Ready: ");
  const stop = async () => {
    await stopNodes();
    rmSync(folder, { recursive: true, force: true });
  };
  /** Deletes the data of all nodes, and starts a new cluster at the same addresses from the newest backup in `place`. */
  const restore = async (place: string) => {
    await stopNodes();
    rmSync(join(folder, "data"), { recursive: true });
    const listen = ["--listen", "--listen-peer", "--listen-admin"].flatMap((flag, at) => [flag, `127.0.0.1:${port + at}`]);
    const found = ["--bootstrap", "--initial-nodes", String(count), "--zone", "node1", "--restore", place];
    const stopFirst = await run(binary, ["serve", "--data-dir", join(folder, "data/node1"), ...listen, ...found], env, log, "serving");
    await stopFirst();
    stopNodes = await run(binary, args, env, log, "Ready: ");
  };
  return { port, log, stop, restore };
}

/** Starts a program, and waits until it prints `ready`. Returns the function that stops it. */
async function run(binary: string, args: string[], env: NodeJS.ProcessEnv, log: string, ready: string): Promise<() => Promise<void>> {
  rmSync(log, { force: true });
  // No pipe in between: `killNode` reads process ids from the log, which must not lag behind the nodes.
  const file = openSync(log, "a");
  const nodes = spawn(binary, args, { env, stdio: ["ignore", file, file] });
  closeSync(file);
  const exited = new Promise<void>((resolve) => nodes.once("exit", () => resolve()));
  const isOver = { now: false };
  void exited.then(() => (isOver.now = true));
  while (!readLog(log).includes(ready)) {
    if (isOver.now) throw new Error(`the cluster did not start:\n${readLog(log)}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return () => {
    nodes.kill("SIGTERM");
    return exited;
  };
}

function readLog(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** The first of thirty ports that nobody uses, below those that Linux gives to outgoing connections. */
export async function freePorts(): Promise<number> {
  for (;;) {
    const first = 12_000 + 50 * Math.floor(Math.random() * 400);
    if (!(await reserve(first))) continue;
    const ports = [0, 1, 2, 10, 11, 12, 20, 21, 22].map((n) => isFree(first + n));
    if ((await Promise.all(ports)).every(Boolean)) return first;
  }
}

/** Keeps other tests from choosing these ports as long as this process lives: by a UDP port, which no node uses. */
function reserve(first: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4").unref();
    socket.once("error", () => resolve(false));
    socket.bind({ address: "127.0.0.1", port: first, exclusive: true }, () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
