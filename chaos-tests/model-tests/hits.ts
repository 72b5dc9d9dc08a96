/** Compares a search with a plain search through the messages of the user's pages. docs/search.md has the rules. */
import assert from "node:assert/strict";
import type { Commands } from "../../clients/typescript/src/wire/protocol.js";
import { assertSame, assertSubset } from "./assertions.js";
import { namesIn } from "./attachments.js";
import { type Model, texts } from "./model.js";
import { type Entry, USERS, type User } from "./state.js";
import type { System } from "./system/system.js";
import { type Text, textsIn } from "./text.js";

/** Small, so that most searches need their cursor. */
const PAGE_HITS = 5;

/** A word of four or more characters matches anywhere. A shorter one needs `has`, and is empty or the start of every file's name. */
interface Search {
  word: string;
  excluded?: string;
  author?: User;
  has?: "file";
  /** They name no field that a message has. */
  fields?: string[];
}

type Hits = Commands["search"][1];

/** The single texts may have been removed, trimmed or replaced, or be hidden from the user. */
function searchesOf({ log }: Model, step: number): Search[] {
  const inside = (entry: Entry | undefined) => ({ word: entry?.text.slice(1, 14).toUpperCase() ?? "nothing" });
  const part = log.findLast(({ previous }) => previous);
  // A leading minus would exclude the word.
  const seam = part ? `${part.previous!.slice(-6)}${part.text.slice(0, 8)}`.replace(/^-+/, "") : "nothing";
  return [
    inside(log.at(-1)),
    inside(log[(7 * step) % log.length]),
    { word: seam },
    { word: "step" },
    { word: "step", excluded: "step1", author: "ann" },
  ];
}

/** The names may be those of removed or hidden files. */
function fileSearchesOf({ names }: Model, step: number): Search[] {
  if (names.length === 0) return [];
  const inside = (name: string) => name.slice(1, 16).toUpperCase();
  const newest = inside(names.at(-1)!);
  return [
    { word: inside(names[step % names.length]!) },
    { word: "name", fields: ["/missing"] },
    { word: "", has: "file" },
    { word: "n", has: "file" },
    { word: "", excluded: newest, has: "file" },
    { word: "step", excluded: newest },
    { word: "step", has: "file" },
  ];
}

/** A stream's parts are joined, and its first item is a separate text. The names of files count whatever the fields are. */
function fieldsOf(model: Model, message: Text, { fields }: Search): string[] {
  const names = namesIn(model.entry(message)!.files);
  return fields ? names : [model.latest(message), model.parts(message).join(""), ...names];
}

/** Newest first, where an edited message counts as new. */
function plainSearch(model: Model, user: User, search: Search): Text[] {
  const { word, excluded, author } = search;
  const has = ({ text }: Entry, term: string) =>
    fieldsOf(model, text, search).some((field) => field.toLowerCase().includes(term.toLowerCase()));
  const timeOf = ({ text }: Entry) => model.entry(model.latest(text))!.time;
  const written = model.messages(user).filter((message) => (!author || message.author === author) && (!search.has || message.files));
  const matching = written.filter((message) => has(message, word) && !(excluded && has(message, excluded)));
  return texts(matching.sort((one, other) => timeOf(other) - timeOf(one)));
}

async function checkSearch(model: Model, system: System, user: User, search: Search, scope: "room" | "all"): Promise<void> {
  const { word, excluded, ...filters } = search;
  const q = excluded ? `${word} -${excluded}`.trim() : word;
  const who = `${user} asks ${scope} for "${q}" with ${JSON.stringify(filters)}, and`;
  const path = scope === "all" ? "/v1/search" : `/v1/rooms/${system.room}/search`;
  const refusal = scope === "all" || model.hasAccess(user) ? undefined : model.room ? "forbidden" : "not_found";
  const expected = plainSearch(model, user, search);

  const hits: Hits["hits"] = [];
  for (let after: string | undefined; ;) {
    const reply = await system.post<Hits>(user, path, { q, ...filters, limit: PAGE_HITS, after });
    assertSame(reply.error, refusal, `access to a search is wrong: ${who} gets`);
    if (refusal) return;
    assertSubset(reply.texts, texts(model.visible(user).filter(({ isTrimmed }) => !isTrimmed)), `a search leaks: ${who} reads`);
    hits.push(...reply.body.hits);
    if (reply.body.next === undefined) break;
    assert(
      reply.body.next !== after && hits.length <= expected.length + PAGE_HITS,
      `a search does not end: ${who} has ${hits.length} hits`,
    );
    after = reply.body.next;
  }

  const found = hits.map(({ room, life, message }) => [room, life, ...textsIn(message.data), ...namesIn(message.files)]);
  const wanted = expected.map((message) => [system.room, system.life, model.latest(message), ...namesIn(model.entry(message)!.files)]);
  assertSame(found, wanted, `a search is wrong: ${who} finds`);
  for (const [index, { snippet }] of hits.entries()) {
    const fields = fieldsOf(model, expected[index]!, search);
    assert(isSnippet(snippet, word, fields), `a snippet is wrong: ${who} gets ${JSON.stringify(snippet)}`);
  }
}

/** The snippet's end may cut its last mark short. Without a word, it is the message's text. */
function isSnippet(snippet: string[], word: string, fields: string[]): boolean {
  if (word === "") return snippet.join("") === fields[0];
  const term = word.toLowerCase();
  const marks = snippet.filter((_, index) => index % 2 === 1).map((mark) => mark.toLowerCase());
  const excerpt = snippet.join("").replace(/^…|…$/g, "");
  return marks[0] === term && marks.every((mark) => term.startsWith(mark)) && fields.some((field) => field.includes(excerpt));
}

/**
 * The user and the first search rotate with the step. That search finds no filters after a restart, a move or a restore, and otherwise
 * those from before the step. The quick tier runs only that one, and one for files once there are any.
 */
export async function checkSearches(model: Model, system: System): Promise<void> {
  const { step, isThorough } = system;
  const user = USERS[step % USERS.length]!;
  const groups = [searchesOf(model, step), fileSearchesOf(model, step)].filter((group) => group.length > 0);
  for (const group of groups) await checkSearch(model, system, user, group[step % group.length]!, "room");
  if (!isThorough) return;
  for (const search of groups.flat()) {
    for (const scope of ["room", "all"] as const) await checkSearch(model, system, user, search, scope);
  }
}
