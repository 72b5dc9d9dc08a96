/** A server's process, and what Linux reports about it. */
import { readdirSync, readFileSync } from "node:fs";
import { NodeProcess } from "../../../launcher.js";
import { POLLING, sum } from "./util.js";

const MS_PER_TICK = 10;
/** RocksDB's threads for flushes and compactions. */
const STORAGE_THREAD = /^\d+ \(rocksdb:/;

export class ServerProcess extends NodeProcess {
  constructor(name: string, log: string) {
    super(name, log, POLLING);
  }

  /**
   * The CPU time of the server and its children, without flushes and compactions. A node flushes all shards once a minute, however
   * little they got, which would burden one short measurement and spare the others.
   */
  cpuMs(): number {
    const server = this.#procName();
    const processes = [server, ...childrenOf(server)].map((name) => readProc(`${name}/stat`));
    return MS_PER_TICK * sum(processes.flatMap(ticksOf)) - this.storageCpuMs();
  }

  /** The CPU time of flushes and compactions. */
  storageCpuMs(): number {
    const server = this.#procName();
    const threads = readdirSync(`/proc/${server}/task`).map((thread) => readProc(`${server}/task/${thread}/stat`));
    return MS_PER_TICK * sum(threads.filter((stat) => STORAGE_THREAD.test(stat)).flatMap((stat) => ticksOf(stat).slice(0, 2)));
  }

  /** Resident memory, without mapped files. */
  memoryKib(): number {
    return Number(/^RssAnon:\s*(\d+)/m.exec(readProc(`${this.#procName()}/status`))?.[1]);
  }

  /** Differs from the pid if /proc belongs to an outer PID namespace, as after `unshare --pid`. */
  #procName(): string {
    const isThis = (name: string): boolean => Number(/^NSpid:.*\b(\d+)$/m.exec(readProc(`${name}/status`))?.[1]) === this.pid;
    const name = childrenOf("self").find(isThis);
    if (name === undefined) throw new Error(`${this.name} is not running`);
    return name;
  }
}

/** The user and system time of a process or thread, and then those of the children that have ended. They follow its name. */
function ticksOf(stat: string): number[] {
  const fields = stat.replace(/^.*\) /s, "").split(" ");
  return fields.slice(11, 15).map(Number);
}

function childrenOf(name: string): string[] {
  return readdirSync(`/proc/${name}/task`).flatMap((thread) => readProc(`${name}/task/${thread}/children`).match(/\d+/g) ?? []);
}

/** Empty if the thread or process has ended. */
function readProc(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, "utf8");
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw error;
  }
}
