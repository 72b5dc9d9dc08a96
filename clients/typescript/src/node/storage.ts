/** Storage for Node.js. */
import { mkdirSync, openSync, readFileSync, rmSync, writeSync, closeSync } from "node:fs";
import { open, rename } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join, resolve } from "node:path";
import { memoryStorage } from "../storage/memory.js";
import type { Entry, Storage } from "../types/storage.js";

/** The file is compacted when it exceeds this size, and when it has doubled since then. */
const COMPACT_BYTES_MIN = 1 << 20;

/**
 * Keeps data in a folder, which one process at a time can use. All data is in memory as well.
 *
 * The file `data.jsonl` has one line per write: a JSON array of `[key, value]`, or `[key]` for a deletion. An incomplete last line is
 * the result of a crash before the write was reported as done, and is ignored.
 *
 * Throws if the folder cannot be used, or if another process uses it.
 *
 * @example
 * ```ts
 * const client = createClient({ url: "http://127.0.0.1:7700", user: "importer", storage: fileStorage("outbox") });
 * ```
 */
export function fileStorage(folder: string): Storage {
  mkdirSync(folder, { recursive: true });
  const release = lock(join(folder, "lock"));
  const path = join(folder, "data.jsonl");
  const memory = memoryStorage();
  void memory.write(load(path));

  let file: FileHandle | undefined;
  let size = 0;
  let compactAt = COMPACT_BYTES_MIN;
  /** Lines that arrived during the current write. The next one writes them together. */
  let waiting: string[] = [];
  let writing: Promise<void> = Promise.resolve();
  let isClosed = false;

  const compact = async (): Promise<void> => {
    await file?.close();
    file = undefined;
    const next = await open(`${path}.new`, "w");
    const all = await memory.read("", "\uffff");
    await next.writeFile(all.length > 0 ? `${JSON.stringify(all)}\n` : "");
    await next.sync();
    size = (await next.stat()).size;
    await next.close();
    await rename(`${path}.new`, path);
    const directory = await open(folder, "r");
    await directory.sync().finally(() => directory.close());
    compactAt = Math.max(COMPACT_BYTES_MIN, 2 * size);
  };

  const flush = async (): Promise<void> => {
    const lines = waiting.join("");
    waiting = [];
    if (lines === "") return;
    if (!file && size === 0) await compact();
    else if (size > compactAt) return compact();
    file ??= await open(path, "a");
    await file.appendFile(lines);
    await file.datasync();
    size += lines.length;
  };

  return {
    durable: true,
    read: (from, to, limit) => memory.read(from, to, limit),
    write: (entries) => {
      if (isClosed) return Promise.reject(new Error(`${folder}: the storage is closed`));
      void memory.write(entries);
      waiting.push(`${JSON.stringify(entries.map(([key, value]) => (value === undefined ? [key] : [key, value])))}\n`);
      const written = writing.then(flush);
      writing = written.catch(() => {
        // The caller gets the error. Later writes are independent of it.
      });
      return written;
    },
    compact: () => {
      if (isClosed) return Promise.reject(new Error(`${folder}: the storage is closed`));
      const compacted = writing.then(compact);
      writing = compacted.catch(() => {
        // The caller gets the error.
      });
      return compacted;
    },
    close: async () => {
      isClosed = true;
      await writing;
      await file?.close();
      release();
    },
  };
}

function load(path: string): Entry[] {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
  const lines = text.split("\n");
  lines.pop();
  return lines.flatMap((line, number): Entry[] => {
    try {
      return (JSON.parse(line) as [string, unknown?][]).map(([key, value]) => [key, value]);
    } catch {
      // The outbox sets aside entries that it cannot read, and reports them.
      return [[`o/line-${number + 1}`, line]];
    }
  });
}

/** Locks that this process holds. */
const held = new Set<string>();

/**
 * Locks a folder for this process. Locks of processes that no longer exist are replaced, also if this one has the same number, as a
 * restarted container's usually has.
 */
function lock(name: string): () => void {
  const path = resolve(name);
  for (;;) {
    try {
      const file = openSync(path, "wx");
      writeSync(file, String(process.pid));
      closeSync(file);
      held.add(path);
      return () => {
        rmSync(path, { force: true });
        held.delete(path);
      };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
    const owner = Number(readFileSync(path, "utf8"));
    if (owner !== process.pid && isAlive(owner)) throw new Error(`${path}: process ${owner} uses this folder`);
    if (held.has(path)) throw new Error(`${path}: this process uses the folder already`);
    rmSync(path, { force: true });
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
