/**
 * Impairs the links between one node and its peers. All nodes dial from 127.0.0.1, so only /proc tells their connections apart. Reading it
 * must not block this process, whose proxies also carry the healthy links.
 */
import { readdir, readFile, readlink } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type { Node } from "./cluster.js";
import type { ActiveFault } from "./faults.js";
import type { Connection } from "./proxy.js";

const INODE_COLUMN = 9;
const SCAN_PAUSE_MS = 100;

export async function delayPeerLinks(nodes: readonly Node[], victim: Node, delayMs: number): Promise<ActiveFault> {
  const folder = await findProcFolder(victim.pid!);
  const proxies = nodes.map(({ peerProxy }) => peerProxy);
  const isAffected = new WeakMap<Connection, boolean>();
  // A new connection waits for the next scan.
  const impairment = { affects: (connection: Connection) => isAffected.get(connection) ?? true, delayMs, hits: 0 };

  const scan = async (): Promise<void> => {
    const all = proxies
      .filter((proxy) => proxy !== victim.peerProxy)
      .flatMap((proxy) => proxy.connections.map((connection) => ({ proxy, connection })));
    const unknown = all.filter(({ connection }) => !isAffected.has(connection));
    if (unknown.length === 0) return;
    const files = await readOpenFiles(folder);
    const table = (await readFile("/proc/net/tcp", "utf8")).split("\n");
    for (const { proxy, connection } of unknown) {
      const inode = findInode(table, connection.port, proxy.port);
      isAffected.set(connection, inode === 0 || files.includes(`socket:[${inode}]`));
    }
  };

  await scan();
  let isActive = true;
  const keepImpairing = async (): Promise<void> => {
    while (isActive && victim.pid !== undefined) {
      for (const proxy of proxies) proxy.impair(impairment);
      await scan();
      await sleep(SCAN_PAUSE_MS);
    }
    for (const proxy of proxies) proxy.impair(undefined);
  };
  const healed = keepImpairing();
  const heal = (): Promise<void> => {
    isActive = false;
    return healed;
  };
  return { impairment, heal };
}

/** Of the socket that leads from one loopback port to another; 0 if its process has closed it. */
function findInode(table: readonly string[], fromPort: number, toPort: number): number {
  const ends = [fromPort, toPort].map((port) => `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`).join(" ");
  const line = table.find((line) => line.includes(ends));
  return Number(line?.trim().split(/\s+/)[INODE_COLUMN] ?? 0);
}

/** A child's folder has another number than its id if /proc belongs to an outer PID namespace. */
async function findProcFolder(pid: number): Promise<string> {
  const children = await readFile(`/proc/self/task/${await readlink("/proc/self")}/children`, "utf8");
  for (const child of children.match(/\d+/g) ?? []) {
    const status = await readFile(`/proc/${child}/status`, "utf8");
    if (Number(/^NSpid:.*\b(\d+)$/m.exec(status)?.[1] ?? child) === pid) return `/proc/${child}`;
  }
  throw new Error(`the process ${pid} has ended`);
}

async function readOpenFiles(folder: string): Promise<(string | undefined)[]> {
  const descriptors = (await readdir(`${folder}/fd`).catch(unlessGone)) ?? [];
  return Promise.all(descriptors.map((descriptor) => readlink(`${folder}/fd/${descriptor}`).catch(unlessGone)));
}

function unlessGone(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
  return undefined;
}
