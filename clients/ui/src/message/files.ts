/** How the page and the notifications present a message's files. A name is always plain text, never Markdown. */
import type { MessageFile } from "@roomkeeper/client";

import { plainSnippet } from "./markdown.js";

/** The types that nodes serve inline. None of them can run a script, as an SVG can. */
const PICTURE = /^image\/(png|jpeg|gif|webp|avif)$/;
const AUDIO = /^audio\/(mpeg|mp4|aac|ogg|wav|webm|flac|x-m4a|x-wav)$/;
const VIDEO = /^video\/(mp4|webm|ogg|quicktime)$/;

/** A larger picture without a thumbnail is loaded only on request. */
const UNSCALED_BYTES_MAX = 10 * 2 ** 20;

export const isPicture = (type: string): boolean => PICTURE.test(type);

export function kindOf({ type, size, thumbnail }: MessageFile): "picture" | "audio" | "video" | "other" {
  if (isPicture(type) && (thumbnail || size <= UNSCALED_BYTES_MAX)) return "picture";
  if (AUDIO.test(type)) return "audio";
  return VIDEO.test(type) ? "video" : "other";
}

/** The width of a picture's frame, divided by its height. The sender states the dimensions, so they may be absurd. */
export function shapeOf({ width, height }: MessageFile): number {
  return width && height ? Math.min(Math.max(width / height, 0.5), 2) : 4 / 3;
}

/** Empty if there are no files. */
export function describeFiles([first, ...others]: readonly { name: string }[] = []): string {
  if (!first) return "";
  return others.length > 0 ? `📎 ${first.name} +${others.length}` : `📎 ${first.name}`;
}

/** What a search hit shows: an excerpt of the text above the files, or of the name that matches. */
export function excerptOf(snippet: readonly string[], files: readonly MessageFile[] = []): { parts: readonly string[]; files: string } {
  const excerpt = snippet.join("").replace(/^…|…$/g, "");
  const isName = files.some(({ name }) => name.includes(excerpt));
  if (!isName) return { parts: plainSnippet(snippet), files: describeFiles(files) };
  return { parts: snippet.with(0, `📎 ${snippet[0]}`), files: "" };
}

/** How much of an unsent message's files the server has, from 0 to 1. */
export function progressOf(files: readonly MessageFile[]): number {
  const total = files.reduce((sum, { size }) => sum + size, 0);
  return files.reduce((sum, { size, progress = 0 }) => sum + size * progress, 0) / (total || 1);
}
