/** Each case breaks one rule in a correct history. */
import { expect, test } from "vitest";
import type { Item } from "../../src/wire/protocol.js";
import { findDifferences, findUndelivered, findUnexercised, findViolations } from "./checker.js";
import type { History, RoomView, Sighting, View, Written } from "./history.js";

const wrote = (id: string, more?: Partial<Written>): Written => ({
  id,
  room: "r",
  user: "ann",
  page: "ann1",
  text: id,
  edits: [],
  ...more,
});
const item = (offset: number, id: string, more?: Partial<Item>): Item => ({ offset, id, from: "ann", time: 0, data: id, ...more });
const saw = (more?: Partial<Sighting>): Sighting => ({
  page: "bob1",
  user: "bob",
  room: "r",
  id: "c",
  offset: 3,
  previous: 2,
  text: "c",
  ...more,
});
const edit = (page: string, text: string, replaces: string) => ({ page, text, replaces });
const rules = (problems: string[]) => problems.map((problem) => problem.split(":")[0]);

const [a, b, c] = [wrote("a"), wrote("b"), wrote("c")];
const LOG = [item(1, "a"), item(2, "b"), item(3, "c")];
const SHOWN = LOG.map(({ id, offset }) => ({ id, offset, text: id }));
const FILES = [{ id: "f", name: "f", type: "text/plain", size: 5 }];

function showing(room?: Partial<RoomView>, outbox: View["outbox"] = []): Pick<History, "views"> {
  return {
    views: [
      {
        page: "bob1",
        connection: "",
        outbox,
        rooms: [{ room: "r", status: "live", messages: SHOWN, preview: "c", present: ["ann"], ...room }],
      },
    ],
  };
}

const CORRECT: History = { written: [a, b, c], logs: { r: LOG }, sightings: [saw()], ...showing() };

type Case = [name: string, change: Partial<History>, broken: string[]];

const storing = (...log: Item[]) => ({ logs: { r: log }, sightings: [] });
const withC = (more: Partial<Written>) => ({ written: [a, b, wrote("c", more)] });

test.each<Case>([
  ["a correct history", {}, []],
  ["a hole in the log", storing(item(1, "a"), item(3, "c")), ["gap"]],
  ["a message stored twice", storing(...LOG, item(4, "c")), ["duplicate"]],
  ["a copy under a new id", storing(...LOG, item(4, "x", { data: "c" })), ["phantom"]],
  ["a redaction that no user made", storing(item(1, "a", { redacted: true })), ["phantom"]],
  ["another message's text", storing(item(1, "a", { data: "b" })), ["content"]],
  ["a discarded message in the log", withC({ isDiscarded: true }), ["discard"]],
  ["a missing file", withC({ fileBytes: 5 }), ["file"]],
  ["a text that overtakes a text", { written: [b, a, c] }, ["order"]],
  [
    "a text that overtakes a file",
    { written: [wrote("b", { fileBytes: 5 }), a], ...storing(item(1, "a"), item(2, "b", { files: FILES })) },
    [],
  ],
  ["a shown message that the log lost", { logs: { r: LOG.slice(0, 2) } }, ["durability"]],
  ["a window that skips a message", { sightings: [saw({ previous: 1 })] }, ["gap"]],
  ["a window that repeats a message", { sightings: [saw({ previous: 3 })] }, ["order"]],
  ["a window with a wrong text", { sightings: [saw({ text: "a" })] }, ["content"]],
  ["redacted text that returns", { ...withC({ isRedacted: true }), sightings: [saw({ text: null }), saw()] }, ["redaction"]],
])("safety: %s", (_, change, broken) => {
  expect(rules(findViolations({ ...CORRECT, ...change }))).toEqual(broken);
});

test.each<Case>([
  ["a correct history", {}, []],
  ["a lost message", { written: [a, b, c, wrote("d")] }, ["lost"]],
  ["a message that ended with its page", { written: [a, b, c, wrote("d", { mayBeLost: true })] }, []],
  ["a lost redaction", withC({ isRedacted: true }), ["final text"]],
  ["a lost edit", withC({ edits: [edit("ann1", "new", "c")] }), ["final text"]],
  ["a superseded edit that wins", withC({ text: "old", edits: [edit("ann1", "c", "old"), edit("ann2", "new", "c")] }), ["final text"]],
  ["a concurrent edit that wins", withC({ text: "old", edits: [edit("ann1", "c", "old"), edit("ann2", "new", "old")] }), []],
  ["an empty window", showing({ messages: [] }), ["window"]],
  ["an outdated text", showing({ messages: SHOWN.with(0, { id: "a", offset: 1, text: "old" }) }), ["window"]],
  ["a stale room", showing({ status: "stale" }), ["status"]],
  ["an outdated preview", showing({ preview: "b" }), ["inbox"]],
  ["a missing member", showing({ present: [] }), ["presence"]],
  ["a refused edit of a stored message", showing({}, [{ state: "refused", ref: "c", description: "" }]), ["outbox"]],
])("convergence: %s", (_, change, broken) => {
  expect(rules(findDifferences({ ...CORRECT, ...change }, ["ann"]))).toEqual(broken);
});

test("progress needs each message in each page, unless its user took it back", () => {
  const messages = [c, wrote("d"), wrote("e", { isDiscarded: true })];
  expect(findUndelivered(CORRECT, messages)).toEqual(["progress: bob1 lacks d"]);
});

test("a run that only sent texts is no pass", () => {
  const missing = ["stored edits", "stored redactions", "stored files", "successful discards"];
  expect(findUnexercised(CORRECT)).toEqual(missing.map((name) => `empty: the run has no ${name}`));
});
