/** A mention is `@` and a name in the text, so mails and the search need no decoding. The message's `mentions` has the ids. */
import type { Item, Mentions } from "@roomkeeper/client";

import { escapeMarkup, proseOf } from "./markdown.js";

/** Roomkeeper's limit. */
const MENTIONS_MAX = 50;
const SUGGESTIONS_MAX = 6;
/** Scripts that put no space after a name. */
const UNSPACED = "[\\p{sc=Han}\\p{sc=Hiragana}\\p{sc=Katakana}\\p{sc=Hangul}\\p{sc=Thai}]";

export interface Candidate {
  /** Undefined for everybody. */
  id: string | undefined;
  name: string;
}

export const EVERYBODY: Candidate = { id: undefined, name: "all" };

/** Ignores case and accents. */
export const fold = (text: string): string =>
  text
    .normalize("NFKD")
    .replace(/[\u0300-\u036f]/g, "")
    .toLowerCase();

/** Splits a text so that the mentioned names are at the odd positions. An email address or a path mentions nobody. */
export function splitAtMentions(text: string, names: readonly string[]): string[] {
  if (names.length === 0 || !/[@＠]/.test(text)) return [text];
  const longestFirst = names.toSorted((one, other) => other.length - one.length);
  const choices = longestFirst.map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")).join("|");
  return text.split(new RegExp(`(?<![\\w./-])[@＠](${choices})(?:(?![\\p{L}\\p{N}_-])|(?=${UNSPACED}))`, "iu"));
}

/** A name as Markdown that shows it unchanged. */
export const escapeName = (name: string): string => (proseOf(`@${name}`).trim() === `@${name}` ? name : escapeMarkup(name));

/**
 * Whom a text addresses outside code. The server does not read a message's data, so the sender names them.
 * @param picked the suggestions that the user chose, which decide between people of one name
 */
export function mentionsIn(text: string, candidates: readonly Candidate[], picked: readonly Candidate[] = []): Mentions | undefined {
  const names = [...candidates, ...picked].map(({ name }) => name);
  const written = splitAtMentions(proseOf(text), names).filter((_, index) => index % 2 === 1);
  const named = written.flatMap((name) => {
    const hasName = (candidate: Candidate) => candidate.name.toLowerCase() === name.toLowerCase();
    return (picked.some(hasName) ? picked : candidates).filter(hasName);
  });
  if (named.length === 0) return undefined;
  return { users: [...new Set(named.flatMap(({ id }) => id ?? []))].slice(0, MENTIONS_MAX), all: named.some(({ id }) => id === undefined) };
}

/** What follows the `@` that the user is completing at the end of `text`. Input methods may give its full-width form. */
export const typedName = (text: string): string | undefined => /(?<![\w./-])[@＠]((?!\s)[^@＠\n]{0,40})$/.exec(text)?.[1];

/** Puts a space before each word, also within `Mary-Jo` or `O'Neil`. Phones type a curly apostrophe. */
const spaceWords = (name: string): string => ` ${fold(name).replace(/(?<=\p{L})['’-]/gu, " ")}`;

/** The candidates with a word that starts with `typed`. A name that is typed in full needs no suggestion, so Enter sends. */
export function suggest(typed: string, candidates: readonly Candidate[]): Candidate[] {
  const start = spaceWords(typed);
  const isTyped = ({ name }: Candidate) => name.toLowerCase() === typed.trimEnd().toLowerCase();
  if (candidates.filter(isTyped).length === 1) return [];
  return candidates.filter(({ name }) => spaceWords(name).includes(start)).slice(0, SUGGESTIONS_MAX);
}

export function isMentioned(user: string, item: Item): boolean {
  return item.kind === "message" && !item.own && Boolean(item.mentions?.all || item.mentions?.users?.includes(user));
}
