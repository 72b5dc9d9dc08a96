/** Three real nodes for all tests: the binary that ROOMKEEPER_BIN names. Each test uses rooms of its own. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestProject } from "vitest/node";
import { environmentWithoutSettings, freePorts, listenFlags, NodeProcess } from "../../../../tools/launcher.js";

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
export const RELAXED_TIMERS = {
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
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-sdk-"));
  const log = join(folder, "dev.log");
  const port = await freePorts();
  const args = ["dev", "--nodes", String(count), "--port", String(port), "--data", join(folder, "data"), "--restart-after", "1s", ...flags];
  // An idle node works the more, the more shards it has.
  const env = { ...environmentWithoutSettings(), ROOMKEEPER_CLUSTER_SHARDS: "8", ...RELAXED_TIMERS, ...settings };
  const nodes = new NodeProcess("the cluster", log);
  const run = async (args: string[], ready: string) => {
    rmSync(log, { force: true });
    nodes.launch({ args, env });
    await nodes.waitForOutput(ready);
  };
  await run(args, "Ready: ");
  const stop = async () => {
    await nodes.stop("SIGTERM");
    rmSync(folder, { recursive: true, force: true });
  };
  /** Deletes the data of all nodes, and starts a new cluster at the same addresses from the newest backup in `place`. */
  const restore = async (place: string) => {
    await nodes.stop("SIGTERM");
    rmSync(join(folder, "data"), { recursive: true });
    const found = ["--bootstrap", "--initial-nodes", String(count), "--zone", "node1", "--restore", place];
    await run(["serve", "--data-dir", join(folder, "data/node1"), ...listenFlags(port), ...found], "serving");
    await nodes.stop("SIGTERM");
    await run(args, "Ready: ");
  };
  return { port, log, stop, restore };
}
