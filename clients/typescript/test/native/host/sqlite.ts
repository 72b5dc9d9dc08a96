/** What expo-sqlite does outside JavaScript. Like its code for iOS, this binding cuts strings at a NUL. */
import { rmSync } from "node:fs";
import { installed } from "../project.js";

export type SqlValue = string | number | null;

/** The members of `node-sqlite3-wasm` that the tests use. */
interface Database {
  exec(sql: string): void;
  all(sql: string, parameters: SqlValue[]): Record<string, SqlValue>[];
  close(): void;
}

export class Sqlite {
  /** By path. Expo shares one connection among all who open a database. */
  readonly #open = new Map<string, { readonly database: Database; users: number }>();

  open(path: string): void {
    this.#open.getOrInsertComputed(path, () => ({ database: connect(path), users: 0 })).users++;
  }

  exec(path: string, sql: string): void {
    this.#open.get(path)!.database.exec(sql);
  }

  query(path: string, sql: string, parameters: SqlValue[]): Record<string, SqlValue>[] {
    return this.#open.get(path)!.database.all(sql, parameters);
  }

  close(path: string): void {
    const shared = this.#open.get(path)!;
    if (--shared.users > 0) return;
    shared.database.close();
    this.#open.delete(path);
  }
}

function connect(path: string): Database {
  // This binding's lock is a folder. A killed phone never closes its databases, so the next one has to recover them.
  rmSync(`${path}.lock`, { recursive: true, force: true });
  const database = new (installed<{ Database: new (path: string) => Database }>("node-sqlite3-wasm").Database)(path);
  // It has no shared memory, which a write-ahead log otherwise needs.
  database.exec("PRAGMA locking_mode = EXCLUSIVE");
  return database;
}
