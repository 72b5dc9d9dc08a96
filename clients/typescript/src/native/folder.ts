/** The copies of unsent files. They are among the app's documents, because the system may purge a picker's cache at any time. */
import { Directory, File, Paths } from "expo-file-system";
import { uuid } from "../base/uuid.js";
import { DeviceData } from "./data.js";

export interface StoredFile {
  /** Without the folder, whose path changes when iOS updates the app. */
  readonly name: string;
  /** Expo cannot sync a file, so a loss of power may shorten it. Reading it then fails. */
  readonly size: number;
  readonly type: string;
}

export class FileFolder {
  readonly #directory: Directory;

  constructor(name: string) {
    this.#directory = new Directory(Paths.document, name);
  }

  open({ name, size, type }: StoredFile): DeviceData {
    return DeviceData.ofFile(new File(this.#directory, name).uri, size, type);
  }

  /** Copies the bytes into the folder. Returns `undefined` if they are gone, which their upload reports. */
  async keep(data: DeviceData): Promise<StoredFile | undefined> {
    const { uri, size, type } = data;
    const name = uri?.split("/").at(-1);
    if (name && new File(this.#directory, name).uri === uri) return { name, size, type };
    const target = new File(this.#directory, `${uuid()}.${extensionOf(data)}`);
    this.#directory.create({ idempotent: true });
    try {
      if (uri === undefined) await target.write(await data.bytes());
      else await new File(uri).copy(target);
    } catch (error) {
      if (await data.isReadable()) throw error;
      return undefined;
    }
    // A content provider may report a wrong size, or 0 if it knows none. Without the copy, the message is refused instead of cut short.
    if (target.size !== size) target.delete();
    return { name: target.name, size, type };
  }

  /** Deletes all other files. */
  retain(files: readonly StoredFile[]): void {
    if (!this.#directory.exists) return;
    const used = new Set(files.map(({ name }) => name));
    for (const file of this.#directory.list()) if (!used.has(file.name)) file.delete();
  }
}

/** The images and players of iOS need an extension. */
function extensionOf({ uri = "", type }: DeviceData): string {
  return /\.(\w{1,8})$/.exec(uri)?.[1] ?? /\/(\w{1,8})$/.exec(type)?.[1] ?? "bin";
}
