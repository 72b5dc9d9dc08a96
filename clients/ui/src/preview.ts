/** `@roomkeeper/ui/text`, which needs neither React nor a browser. */
import { type Readable, textOf } from "./message/content.js";
import { describeFiles } from "./message/files.js";
import { plainText } from "./message/markdown.js";

const PARSED_MAX = 1000;
/** In UTF-16 code units. A push has at most 4 kB. */
const PREVIEW_MAX = 400;

/** Cuts between graphemes, so that every emoji stays whole. */
const shorten = (text: string): string =>
  text.length <= PREVIEW_MAX ? text : text.slice(0, new Intl.Segmenter().segment(text).containing(PREVIEW_MAX)?.index);

/** A message as one line of plain text, for a mail or a push: up to 400 characters without Markdown, and then its files. */
export function previewOf(message: Readable): string {
  const text = plainText((textOf(message) ?? "").slice(0, PARSED_MAX));
  return `${shorten(text)} ${describeFiles(message.files)}`.replace(/[\s\p{Cc}]+/gu, " ").trim();
}
