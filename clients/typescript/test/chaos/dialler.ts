/** All nodes dial from 127.0.0.1, so only Linux can tell their connections apart. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

const INODE_COLUMN = 9;

/** Returns the id of the child process that has connected from one loopback port to another. */
export function findDialler(fromPort: number, toPort: number): number | undefined {
  const ends = [fromPort, toPort].map((port) => `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`).join(" ");
  const lines = readFileSync("/proc/net/tcp", "utf8").split("\n");
  const line = lines.find((line) => line.includes(ends)) ?? "";
  const socket = `socket:[${line.trim().split(/\s+/)[INODE_COLUMN]}]`;
  const children = readFileSync("/proc/thread-self/children", "utf8").match(/\d+/g) ?? [];
  const child = children.find((child) => readdirSync(`/proc/${child}/fd`).some((fd) => readLink(`/proc/${child}/fd/${fd}`) === socket));
  if (child === undefined) return undefined;
  // The folder has another number if /proc belongs to an outer PID namespace.
  return Number(/^NSpid:.*\b(\d+)$/m.exec(readFileSync(`/proc/${child}/status`, "utf8"))?.[1] ?? child);
}

/** Undefined if the file has been closed. */
function readLink(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
