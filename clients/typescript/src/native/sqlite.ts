/** Keeps entries in SQLite, and the bytes of unsent files in a folder. */
import { setUpdate } from "../storage/atomic.js";
import { blobWriters } from "../storage/blobs.js";
import type { Entry, Storage } from "../types/storage.js";
import { DeviceData } from "./data.js";
import type { FileFolder, StoredFile } from "./folder.js";

/** The part of expo-sqlite's database that the storage uses. */
export interface Database {
  execAsync(sql: string): Promise<void>;
  getAllAsync<Row>(sql: string, parameters: (string | number)[]): Promise<Row[]>;
  closeAsync(): Promise<void>;
}

export interface Location {
  readonly database: Database;
  readonly folder: FileFolder;
}

/** `value` and `file` are JSON. `file` is the `StoredFile` that has the value's `content`. */
interface Row {
  readonly key: string;
  readonly value: string;
  readonly file: string | null;
}

/** On iOS, only `fullfsync` makes a commit survive a loss of power. The trigger lets one statement both store and delete. */
const SETUP = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = FULL;
  PRAGMA fullfsync = ON;
  PRAGMA secure_delete = ON;
  CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value TEXT, file TEXT);
  CREATE INDEX IF NOT EXISTS files ON entries (file) WHERE file IS NOT NULL;
  CREATE TRIGGER IF NOT EXISTS deletion AFTER INSERT ON entries WHEN NEW.value IS NULL BEGIN
    DELETE FROM entries WHERE key = NEW.key;
  END;`;
/** One statement is atomic. Expo's transactions are no use: one kind includes other callers' statements, the other lacks our pragmas. */
const WRITE = "REPLACE INTO entries SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each(?)";
const READ = "SELECT * FROM entries WHERE key >= ? AND key < ? ORDER BY key DESC LIMIT ?";
const READ_FILES = "SELECT file FROM entries WHERE file IS NOT NULL";
/** What SQLite, Android and iOS say about a full disk. Expo passes on only the text. */
const DISK_FULL = /disk is full|ENOSPC|No space left|enough space|out of space/i;

/** The last task of the open storages, by name. Clients of one profile take turns, which makes each task atomic. */
const queues = new Map<string, Promise<unknown>>();

export function sqliteStorage(name: string, locate: () => Promise<Location>): Storage {
  let table: Table | undefined;
  let isClosed = false;

  const withTable = <T>(task: (table: Table) => Promise<T>): Promise<T> =>
    inTurn(name, async () => {
      if (isClosed) throw new Error(`${name}: the storage is closed`);
      try {
        table ??= await Table.open(await locate());
        return await task(table);
      } catch (cause) {
        throw DISK_FULL.test(String(cause)) ? Object.assign(new Error("the disk is full", { cause }), { code: "ENOSPC" }) : cause;
      }
    });

  const storage: Storage = {
    durable: true,
    sharedAs: name,
    read: (from, to, limit) => withTable((table) => table.read(from, to, limit)),
    write: (entries) => withTable((table) => table.write(entries)),
    compact: () => withTable(({ database }) => database.execAsync("PRAGMA wal_checkpoint(TRUNCATE)")),
    close: () =>
      inTurn(name, async () => {
        const open = table;
        table = undefined;
        isClosed = true;
        await open?.database.closeAsync();
      }),
  };
  setUpdate(storage, (prefixes, decide) =>
    withTable(async (table) => {
      const found: Entry[][] = [];
      for (const prefix of prefixes) found.push(await table.read(prefix, `${prefix}\uffff`));
      const entries = decide(found.flat());
      if (entries.length > 0) await table.write(entries);
    }),
  );
  blobWriters.add(storage.write);
  return storage;
}

function inTurn<T>(name: string, task: () => Promise<T>): Promise<T> {
  const result = (queues.get(name) ?? Promise.resolve()).then(task);
  const settled: Promise<unknown> = Promise.allSettled([result]).then(() => queues.get(name) === settled && queues.delete(name));
  queues.set(name, settled);
  return result;
}

class Table {
  private constructor(
    readonly database: Database,
    private readonly folder: FileFolder,
  ) {}

  static async open({ database, folder }: Location): Promise<Table> {
    const table = new Table(database, folder);
    try {
      await database.execAsync(SETUP);
      await table.#deleteUnusedFiles();
      return table;
    } catch (error) {
      await database.closeAsync();
      throw error;
    }
  }

  async read(from: string, to: string, limit = -1): Promise<Entry[]> {
    const rows = await this.database.getAllAsync<Row>(READ, [encodeKey(from), encodeKey(to), limit]);
    return rows.reverse().map(({ key, value, file }) => {
      const parsed: unknown = JSON.parse(value);
      return [decodeKey(key), file === null ? parsed : { ...(parsed as object), content: this.folder.open(JSON.parse(file)) }];
    });
  }

  /** A file is written before the row that names it, and deleted after it. A crash can therefore leave only unused files. */
  async write(entries: readonly Entry[]): Promise<void> {
    const changesFiles = entries.some(([, value]) => value === undefined || dataOf(value));
    const copies = new Map<DeviceData, StoredFile>();
    try {
      const rows: (string | null)[][] = [];
      for (const [key, value] of entries) {
        const data = dataOf(value);
        const file = data && (await this.folder.keep(data));
        if (data && file) copies.set(data, file);
        rows.push([encodeKey(key), toJson(data ? { ...(value as object), content: undefined } : value), toJson(file)]);
      }
      await this.database.getAllAsync(WRITE, [JSON.stringify(rows)]);
      for (const [data, file] of copies) data.moveTo(this.folder.open(file));
    } finally {
      if (changesFiles) await this.#deleteUnusedFiles();
    }
  }

  async #deleteUnusedFiles(): Promise<void> {
    const rows = await this.database.getAllAsync<{ file: string }>(READ_FILES, []);
    this.folder.retain(rows.map(({ file }): StoredFile => JSON.parse(file)));
  }
}

function dataOf(value: unknown): DeviceData | undefined {
  const { content } = (value ?? {}) as { content?: unknown };
  return content instanceof DeviceData ? content : undefined;
}

/** Hermes's `JSON.stringify` does not escape half of an emoji, which UTF-8 cannot hold. */
function toJson(value: unknown): string | null {
  return value === undefined ? null : JSON.stringify(value).replace(/[\ud800-\udfff]/g, (unit) => `\\u${hexOf(unit)}`);
}

function hexOf(unit: string): string {
  return unit.charCodeAt(0).toString(16).padStart(4, "0");
}

/**
 * Returns printable ASCII that sorts as the key does in JavaScript. SQLite compares UTF-8, in which an emoji follows the bound U+FFFF,
 * and expo-sqlite on iOS cuts a string at a NUL.
 */
function encodeKey(key: string): string {
  return key.replace(/[^!-}]/g, (unit) => (unit < "!" ? " " : "~") + hexOf(unit));
}

function decodeKey(encoded: string): string {
  return encoded.replace(/[ ~](.{4})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}
