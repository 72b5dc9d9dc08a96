/** Bytes that are read only when they are needed. React Native's `Blob` takes no bytes, and Expo's `File` reads everything to slice it. */
import { File, FileMode } from "expo-file-system";
import type { FileData } from "../platform/files.js";
import { toBase64 } from "../storage/blobs.js";

type Bytes = Uint8Array<ArrayBuffer>;

export class DeviceData implements FileData {
  /**
   * @param read gets a range within the size; `end` is exclusive
   * @param uri set if the bytes are a whole file
   */
  private constructor(
    readonly size: number,
    readonly type: string,
    private read: (start: number, end: number) => Promise<Bytes>,
    public uri?: string | undefined,
  ) {}

  static ofBytes(bytes: Bytes, type = ""): DeviceData {
    return new DeviceData(bytes.length, type, async (start, end) => bytes.slice(start, end));
  }

  static ofFile(uri: string, size: number, type: string): DeviceData {
    return new DeviceData(size, type, (start, end) => readFile(uri, start, end), uri);
  }

  static ofBlob(blob: Blob): DeviceData {
    return new DeviceData(blob.size, blob.type, (start, end) => readBlob(blob.slice(start, end)));
  }

  static join(parts: readonly FileData[], type: string): DeviceData {
    const size = parts.reduce((sum, part) => sum + part.size, 0);
    return new DeviceData(size, type, async (start, end) => {
      const bytes = new Uint8Array(end - start);
      let offset = 0;
      for (const part of parts) {
        const wanted = part.slice(Math.max(0, start - offset), Math.max(0, end - offset));
        if (wanted.size > 0) bytes.set(new Uint8Array(await wanted.arrayBuffer()), Math.max(0, offset - start));
        offset += part.size;
      }
      return bytes;
    });
  }

  /** Reads from this copy from now on, which frees the memory. */
  moveTo({ read, uri }: DeviceData): void {
    this.read = read;
    this.uri = uri;
  }

  /** As for a `Blob`, a negative position counts from the end. */
  slice(start = 0, end = this.size, type = ""): DeviceData {
    const clamp = (at: number) => (at < 0 ? Math.max(0, this.size + at) : Math.min(at, this.size));
    const offset = clamp(start);
    const size = Math.max(0, clamp(end) - offset);
    return new DeviceData(size, type, (from, to) => this.read(offset + from, offset + to), size === this.size ? this.uri : undefined);
  }

  bytes(): Promise<Bytes> {
    return this.read(0, this.size);
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return (await this.bytes()).buffer;
  }

  async text(): Promise<string> {
    return new TextDecoder().decode(await this.bytes());
  }

  async isReadable(): Promise<boolean> {
    const [last] = await Promise.allSettled([this.slice(-1).bytes()]);
    return last.status === "fulfilled";
  }
}

/** A URL that images and Expo's modules can read. */
export async function urlOf(data: FileData): Promise<string> {
  const uri = data instanceof DeviceData ? data.uri : undefined;
  return uri ?? `data:${data.type};base64,${toBase64(await data.arrayBuffer())}`;
}

async function readFile(uri: string, start: number, end: number): Promise<Bytes> {
  const handle = new File(uri).open(FileMode.ReadOnly);
  try {
    handle.offset = start;
    const bytes = await handle.readBytes(end - start);
    if (bytes.length < end - start) throw new Error(`${uri} has become shorter`);
    return bytes;
  } finally {
    handle.close();
  }
}

function readBlob(blob: Blob): Promise<Bytes> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(new Uint8Array(reader.result as ArrayBuffer));
    reader.onerror = () => reject(reader.error);
    reader.readAsArrayBuffer(blob);
  });
}
