/** The native halves of Expo's modules. Expo's own JavaScript runs on top of them. */
import type { Size } from "../host/files.js";
import type { Head } from "../host/network.js";
import type { SqlValue } from "../host/sqlite.js";
import { blocking, deferred, listeners, newId } from "./bridge.js";

type Listener = (payload?: unknown) => void;

class EventEmitter {
  #listeners: { readonly name: string; readonly listener: Listener }[] = [];

  addListener(name: string, listener: Listener): { remove: () => void } {
    this.#listeners.push({ name, listener });
    return { remove: () => this.removeListener(name, listener) };
  }

  removeListener(name: string, listener: Listener): void {
    this.#listeners = this.#listeners.filter((known) => known.name !== name || known.listener !== listener);
  }

  removeAllListeners(name: string): void {
    this.#listeners = this.#listeners.filter((known) => known.name !== name);
  }

  emit(name: string, payload?: unknown): void {
    for (const { listener } of this.#listeners.filter((known) => known.name === name)) listener(payload);
  }
}

class SharedObject extends EventEmitter {
  release(): void {}
}

class NativeResponse extends SharedObject {
  readonly id = newId();
  head: Head = { status: 0, headers: [] };

  get status(): number {
    return this.head.status;
  }

  get _rawHeaders(): Head["headers"] {
    return this.head.headers;
  }

  async startStreaming(): Promise<null> {
    this.#read((bytes) => this.emit("didReceiveResponseData", bytes))
      .then(
        () => this.emit("didComplete"),
        (error: Error) => this.emit("didFailWithError", error.message),
      )
      .finally(() => this.emit("readyForJSFinalization"));
    return null;
  }

  cancelStreaming(): void {
    blocking.network.cancel(this.id);
  }

  async text(): Promise<string> {
    const decoder = new TextDecoder();
    let text = "";
    await this.#read((bytes) => {
      text += decoder.decode(bytes, { stream: true });
    });
    return text + decoder.decode();
  }

  async #read(take: (bytes: Uint8Array) => void): Promise<void> {
    for (let bytes = await deferred.network.read(this.id); bytes; bytes = await deferred.network.read(this.id)) take(bytes);
  }
}

class NativeRequest {
  constructor(private readonly response: NativeResponse) {}

  async start(url: string, init: RequestInit, body: Uint8Array | null): Promise<void> {
    this.response.head = await deferred.network.request(this.response.id, url, init, body);
  }

  cancel(): void {
    this.response.cancelStreaming();
  }
}

class NativeStatement {
  sql = "";
  #rows: Record<string, SqlValue>[] = [];

  async runAsync({ path }: NativeDatabase, parameters: Record<number, SqlValue>): Promise<{ firstRowValues: SqlValue[] }> {
    this.#rows = await deferred.sqlite.query(path, this.sql, Object.values(parameters));
    return { firstRowValues: Object.values(this.#rows[0] ?? {}) };
  }

  async getAllAsync(): Promise<SqlValue[][]> {
    return this.#rows.slice(1).map(Object.values);
  }

  async getColumnNamesAsync(): Promise<string[]> {
    return Object.keys(this.#rows[0] ?? {});
  }

  async finalizeAsync(): Promise<void> {}
}

class NativeDatabase {
  constructor(readonly path: string) {}

  initAsync(): Promise<void> {
    return deferred.sqlite.open(this.path);
  }

  execAsync(sql: string): Promise<void> {
    return deferred.sqlite.exec(this.path, sql);
  }

  async prepareAsync(statement: NativeStatement, sql: string): Promise<void> {
    statement.sql = sql;
  }

  closeAsync(): Promise<void> {
    return deferred.sqlite.close(this.path);
  }
}

class FileSystemPath {
  constructor(readonly uri: string) {}

  get exists(): boolean {
    return blocking.files.exists(this.uri);
  }

  validatePath(): void {}

  delete(): void {
    blocking.files.delete(this.uri);
  }
}

class FileSystemDirectory extends FileSystemPath {
  create(options = {}): void {
    blocking.files.createDirectory(this.uri, options);
  }

  listAsRecords(): { isDirectory: boolean; uri: string }[] {
    return blocking.files.list(this.uri).map((uri) => ({ isDirectory: false, uri }));
  }
}

class FileSystemFile extends FileSystemPath {
  readonly type = "";

  get size(): number {
    return blocking.files.size(this.uri);
  }

  copy(target: FileSystemFile, options = {}): Promise<void> {
    return deferred.files.copy(this.uri, target.uri, options);
  }

  write(bytes: Uint8Array): Promise<void> {
    return deferred.files.write(this.uri, bytes);
  }

  bytes(): Promise<Uint8Array> {
    return deferred.files.read(this.uri, 0, this.size);
  }

  open(): object {
    const handle = { offset: 0, readBytes: (length: number) => deferred.files.read(this.uri, handle.offset, length), close: () => {} };
    return handle;
  }
}

/** Stands in for an image and for the context that renders it. */
class Image extends SharedObject {
  width = 0;
  height = 0;

  constructor(private readonly uri: string) {
    super();
  }

  resize(size: Size): this {
    return Object.assign(this, size);
  }

  async renderAsync(): Promise<Image> {
    const { width, height } = this.width > 0 ? this : await deferred.files.measureImage(this.uri);
    return new Image(this.uri).resize({ width, height });
  }

  async saveAsync(): Promise<{ uri: string }> {
    return { uri: await deferred.files.saveImage(this.uri, { width: this.width, height: this.height }) };
  }
}

export function installExpoModules(): void {
  const cacheDirectory = blocking.files.folder("cache");
  const ExpoNetwork = new EventEmitter();
  listeners.push((name, payload) => ExpoNetwork.emit(name, payload));
  const photo = { uri: `${cacheDirectory}picked.jpg`, type: "image", fileName: "IMG_0001.jpg", mimeType: "image/jpeg" };
  const modules = {
    ExpoAsset: {},
    ExpoCrypto: {
      getRandomValues: (bytes: Uint8Array) => bytes.set(blocking.engine.random(bytes.length)),
      digestStringAsync: deferred.engine.digest,
    },
    ExpoCryptoAES: { EncryptionKey: SharedObject, SealedData: SharedObject },
    ExpoFetchModule: { NativeRequest, NativeResponse },
    ExpoImageManipulator: { manipulate: (uri: string) => new Image(uri) },
    ExpoNetwork,
    ExponentConstants: {},
    ExponentImagePicker: { launchImageLibraryAsync: async () => ({ canceled: false, assets: [photo] }) },
    ExpoSQLite: {
      NativeDatabase,
      NativeStatement,
      defaultDatabaseDirectory: blocking.files.folder("databases").replace("file://", ""),
      ensureDatabasePathExistsAsync: async () => {},
    },
    FileSystem: { FileSystemDirectory, FileSystemFile, cacheDirectory, documentDirectory: blocking.files.folder("documents") },
  };
  Object.assign(globalThis, { expo: { EventEmitter, NativeModule: EventEmitter, SharedObject, SharedRef: SharedObject, modules } });
}
