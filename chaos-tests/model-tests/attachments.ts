/** The files of the model. Each name and each content has a unique mark, which a search of the disk finds, but which is no text. */
import { createHash } from "node:crypto";
import { type Text, textOf, textsIn } from "./text.js";

/** Like a text, with the number of the step and the file's index: `name7_0_…`. */
export type Mark = `${"name" | "body"}${number}_${string}`;

export const MEDIA_TYPE = "text/plain";

/** The content of a file or an upload. */
export interface Body {
  mark: Mark;
  size: number;
}

export interface Attachment {
  name: Mark;
  body: Body;
}

/** An upload that no message has. */
export interface Upload {
  body: Body;
  user: string;
  received: number;
  time: number;
}

export function markOf(kind: "name" | "body", step: number, index = 0): Mark {
  const prefix = `${kind}${step}_${index}` as const;
  return `${prefix}_${createHash("sha256").update(prefix).digest("base64url").slice(0, 24)}`;
}

/** Numbered lines with the mark, so that every piece has the mark, and no two pieces are equal. */
export function bytesOf({ mark, size }: Body): Buffer<ArrayBuffer> {
  const lines = Array.from({ length: Math.ceil(size / mark.length) }, (_, line) => `${mark} ${line}\n`);
  return Buffer.from(lines.join("").slice(0, size));
}

/** What a message says about its files, without their ids. */
export function describeFiles(files: Attachment[] = []): { name: string; type: string; size: number }[] {
  return files.map(({ name, body }) => ({ name, type: MEDIA_TYPE, size: body.size }));
}

/** The names of files in a string or a JSON value, in order. */
export function namesIn(value: unknown): string[] {
  return JSON.stringify(value ?? null).match(/name\d+_\d_[\w-]{24}/g) ?? [];
}

/** Like `textsIn`, but a file's name, or its content in an outbox, also counts as the text of its message. */
export function tracesIn(value: unknown): Text[] {
  // This finds the start of a content in base64.
  const encoded = JSON.stringify(value ?? null).match(/(?<=")Ym9ke[\w+/]{11}/g) ?? [];
  const marks = [...namesIn(value), ...encoded.map((start) => atob(start))];
  return [...textsIn(value), ...marks.map((mark) => textOf(Number.parseInt(mark.slice(4), 10)))];
}
