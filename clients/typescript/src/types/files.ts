/** The public interface of files. */
import type { RoomkeeperError } from "./errors.js";

/** A file of a message. `room.fileUrl(id)` and `room.download(id)` read it. */
export interface MessageFile {
  readonly id: string;
  /** The sender's name for it. It has no path and no control characters. */
  readonly name: string;
  /** The media type according to the sender, such as `image/jpeg`. */
  readonly type: string;
  /** In bytes. */
  readonly size: number;
  /** Of a picture, in pixels. */
  readonly width?: number;
  readonly height?: number;
  /** The id of a small version of the picture. */
  readonly thumbnail?: string;
  /** How much of it the server has, from 0 to 1. Only while the message is in the outbox. */
  readonly progress?: number;
}

/** An `<img>`, `<video>` or `<audio>`. It names no type of the DOM, which programs for Node.js lack. */
export interface FileElement {
  src: string;
  readonly currentSrc: string;
}

/** Options of `room.showFile`. */
export interface ShowOptions {
  /** Gets the reason why the file cannot be shown, and `undefined` when a later try succeeds. */
  readonly onError?: ((error: RoomkeeperError | undefined) => void) | undefined;
}

/** A file to send. A `File` brings its name and type, and a `Blob` is named `file`. */
export type NewFile = NewFileKinds[keyof NewFileKinds];

/** `@roomkeeper/client/native` adds a member. */
export interface NewFileKinds {
  readonly blob: Blob;
  readonly named: NamedFile;
}

/** Bytes to send, with their description. */
export interface NamedFile {
  readonly data: Blob | Uint8Array;
  readonly name: string;
  /** Default: the type of the `Blob`, or else `application/octet-stream`. A picture's bytes correct it. */
  readonly type?: string | undefined;
  /** Replaces the option `original` of `send` for this file. */
  readonly original?: boolean | undefined;
}
