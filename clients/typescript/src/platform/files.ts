/** How a platform holds, receives and shows the bytes of files. */
import type { FileElement, NamedFile, ShowOptions } from "../types/files.js";
import type { Unsubscribe } from "../types/values.js";
import type { HttpResponse } from "./http.js";

/** Immutable bytes, in memory or on a disk. A standard `Blob` is one. `room.download` returns it. */
export interface FileData {
  readonly size: number;
  /** The media type, or an empty string. */
  readonly type: string;
  /** `end` is exclusive, and may exceed the size. */
  slice(start: number, end: number, type?: string): FileData;
  /** Rejects if the bytes are gone. */
  arrayBuffer(): Promise<ArrayBuffer>;
}

export function isFileData(value: unknown): value is FileData {
  return typeof (value as Partial<FileData> | undefined)?.arrayBuffer === "function";
}

export interface Files {
  /** Opens what the application passes as a file. Throws a `TypeError` that begins with `label` for anything else. */
  readonly open: (file: unknown, label: string) => Omit<NamedFile, "data"> & { readonly data: FileData };
  /** Joins the parts. */
  readonly create: (parts: (FileData | Uint8Array<ArrayBuffer>)[], type?: string) => FileData;
  /** Reads a response's body, with its `Content-Type`. Calls `advanced` for each chunk. If it breaks off, calls `failed` and returns the start. */
  readonly receive: (response: HttpResponse, advanced: () => void, failed: (cause: unknown) => void) => Promise<FileData>;
  /** Returns a URL from which this device can show the bytes, until `revokeUrl`. */
  readonly createUrl: (data: FileData) => string | Promise<string>;
  /** Missing if a URL names the file itself. Such a URL changes when the storage has copied the file. */
  readonly revokeUrl?: (url: string) => void;
  /** Decodes a picture. Returns `undefined` if this platform cannot. */
  readonly measure: (data: FileData, type: string) => Promise<Picture | undefined>;
  /** Implements `room.showFile`. */
  readonly show: (element: FileElement, source: FileSource, options: ShowOptions | undefined) => () => void;
}

/** The longer side of a thumbnail. */
export const THUMBNAIL_PIXELS = 480;
export const THUMBNAIL_BYTES_MAX = 256 * 1024;

export interface Picture {
  readonly thumbnail: FileData | undefined;
  /** In pixels, after the rotation that EXIF asks for. */
  readonly width: number;
  readonly height: number;
}

/** A file to show. */
export interface FileSource {
  /** A link, or the bytes of a thumbnail. */
  readonly find: (signal: AbortSignal) => Promise<string | FileData>;
  /** Drops the cached link, whose token may have been revoked. */
  readonly forget: () => void;
  /** Calls `listener` whenever the client has connected again. */
  readonly onReconnect: (listener: () => void) => Unsubscribe;
}
