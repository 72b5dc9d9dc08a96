/** Counts the work of nodes and users during an action. */
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { type Cluster, uncountedFetch } from "./cluster.js";
import type { Company } from "./company.js";
import type { User } from "./user.js";
import { sum } from "./util.js";

export interface Counts {
  readonly ms: number;
  /** Of all nodes and their app workers. */
  readonly cpuMs: number;
  readonly entries: number;
  readonly peerBytes: number;
  readonly frames: number;
  readonly socketBytes: number;
  /** The bodies of the responses to the SDK's HTTP requests. */
  readonly httpBytes: number;
  readonly epochs: number;
}

let httpBytes = 0;

globalThis.fetch = async (...args) => {
  const response = await uncountedFetch(...args);
  httpBytes += Number(response.headers.get("Content-Length"));
  return response;
};

/** The totals of some users since they opened the app. */
export function wireTotals(users: readonly User[]): Pick<Counts, "frames" | "socketBytes"> {
  return {
    frames: sum(users.flatMap((user) => [...user.wire.frames.values()])),
    socketBytes: sum(users.map((user) => user.wire.bytes)),
  };
}

/** The frames of some users by kind. */
export function framesByKind(users: readonly User[]): Map<string, number> {
  const totals = new Map<string, number>();
  for (const [kind, count] of users.flatMap((user) => [...user.wire.frames])) totals.set(kind, (totals.get(kind) ?? 0) + count);
  return totals;
}

/** Lists the frames that were added since `before`, divided by `per`. */
export function describeFrames(users: readonly User[], before: ReadonlyMap<string, number>, per: number): string {
  const added = [...framesByKind(users)].map(([kind, count]) => ({ kind, count: count - (before.get(kind) ?? 0) }));
  const texts = added.filter(({ count }) => count > 0).map(({ kind, count }) => `${kind} ${Number((count / per).toPrecision(3))}`);
  return texts.join(", ");
}

/** No node may stop and no user may close the app during `action`, because their counters would be lost. */
export async function count({ cluster, users }: Company, action: () => Promise<unknown>): Promise<Counts> {
  const readNodes = async () => ({ entries: await cluster.countEntries(), epochs: await cluster.sumEpochs() });
  const readLocal = () => ({
    ms: performance.now(),
    cpuMs: sum(cluster.nodes.map((node) => node.cpuMs())),
    peerSockets: readPeerSockets(cluster),
    httpBytes,
    ...wireTotals(users),
  });
  // The nodes answer the requests for their counters outside the measured time.
  const before = { ...(await readNodes()), ...readLocal() };
  await action();
  const after = { ...readLocal(), ...(await readNodes()) };
  const growth = (key: Exclude<keyof Counts, "peerBytes">): number => after[key] - before[key];
  return {
    ms: growth("ms"),
    cpuMs: growth("cpuMs"),
    entries: growth("entries"),
    peerBytes: sum([...after.peerSockets].map(([socket, bytes]) => bytes - (before.peerSockets.get(socket) ?? 0))),
    frames: growth("frames"),
    socketBytes: growth("socketBytes"),
    httpBytes: growth("httpBytes"),
    epochs: growth("epochs"),
  };
}

/** What the cluster and its idle users do by themselves. */
export function countAtRest(company: Company): Promise<Counts> {
  return count(company, () => sleep(company.options.durationMs / 2));
}

/** The payload that each open connection to a peer port has carried, in both directions. */
function readPeerSockets(cluster: Cluster): Map<string, number> {
  const filter = `( ${cluster.nodes.map((node) => `dst 127.0.0.1:${node.peerPort}`).join(" or ")} )`;
  const output = execFileSync("ss", ["--tcp", "--info", "--numeric", "--no-header", "--oneline", "state", "established", filter], {
    encoding: "utf8",
  });
  const parse = (line: string): [socket: string, bytes: number] => {
    const counter = (name: string): number => Number(new RegExp(` ${name}:(\\d+)`).exec(line)?.[1] ?? 0);
    return [line.match(/127\.0\.0\.1:\d+/g)!.join(), counter("bytes_acked") + counter("bytes_received")];
  };
  return new Map(output.split("\n").filter(Boolean).map(parse));
}
