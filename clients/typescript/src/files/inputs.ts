/** Checks the files that the application sends, and describes them as the server requires. */

import { uuid } from "../base/uuid.js";
import type { FileData, Files } from "../platform/files.js";
import type { MessageFile, NewFile } from "../types/files.js";
import type { SendOptions } from "../types/messages.js";

const FILES_MAX = 10;
const NAME_BYTES_MAX = 255;
const TYPE_BYTES_MAX = 127;
export const OCTET_STREAM = "application/octet-stream";

export interface Input {
  readonly file: MessageFile;
  readonly blob: FileData;
  /** Whether a picture or a video keeps its metadata. */
  readonly isOriginal: boolean;
}

export function toInputs(options: SendOptions | undefined, { open }: Files): Input[] {
  const files = options?.files ?? [];
  const original = options?.original ?? false;
  if (typeof files.length !== "number") throw new TypeError("files: expected an array of files");
  if (files.length > FILES_MAX) throw new TypeError(`files: a message has at most ${FILES_MAX}`);
  return Array.from(files, (one: NewFile, at): Input => {
    const { data: blob, name, type, original: own } = open(one, `files[${at}]`);
    const file = { id: uuid(), name: cleanName(name), type: cleanType(type ?? blob.type), size: blob.size };
    return { file, blob, isOriginal: own ?? original };
  });
}

/** The last segment of a path, without control characters, and cut before its extension if it is too long. */
export function cleanName(path: string): string {
  const last = path.split(/[/\\]/).at(-1)!;
  const name = last.replace(/[\p{Cc}\p{Cs}\u2028-\u202e\u2066-\u2069]/gu, "_");
  if (/^\.{0,2}$/.test(name)) return "file";
  const encoder = new TextEncoder();
  const extension = /\.[^.]{1,16}$/u.exec(name)?.[0] ?? "";
  const stem = name.slice(0, name.length - extension.length);
  const { read } = encoder.encodeInto(stem, new Uint8Array(NAME_BYTES_MAX - encoder.encode(extension).length));
  return stem.slice(0, read) + extension;
}

function cleanType(type: string): string {
  const essence = String(type).split(";")[0]!.trim().toLowerCase();
  return essence.length <= TYPE_BYTES_MAX && /^[\w!#$%&'*+.^`|~-]+\/[\w!#$%&'*+.^`|~-]+$/.test(essence) ? essence : OCTET_STREAM;
}
