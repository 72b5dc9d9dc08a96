/** A window's messages, without a client. */
import { expect, it, vi } from "vitest";
import { Log } from "../src/sync/log.js";
import { MessageRange } from "../src/window/range.js";
import type { Current } from "../src/wire/protocol.js";
import type { Row } from "../src/wire/rows.js";

const row = (offset: number, fields: Partial<Current> = {}): Current => ({
  offset,
  id: `m${offset}`,
  from: "bob",
  time: 0,
  data: offset,
  ...fields,
});
const rows = (first: number, count: number) => Array.from({ length: count }, (_, at) => row(first + at));

/** A range at the end of a room whose next offset is `head`. */
function setUp(items: Current[], head: number) {
  const reader = { parse: vi.fn((data) => data), isOwn: () => false };
  const log = new Log({ ...reader, parse: (data) => data });
  const range = new MessageRange({}, log, reader);
  range.addPage({ items, next: head, head }, "first");
  const receive = (...fresh: Row[]) => {
    log.add(fresh);
    return range.follow();
  };
  return { range, receive, parse: reader.parse };
}

it("counts an item once, whether a page is behind the log or ahead of it", () => {
  const { range, receive } = setUp([row(3)], 4);
  receive(row(4, { ref: "m2" }), row(5, { ref: "m3" }));
  range.addPage({ items: [row(2)], next: 3, head: 4 }, "backward");
  range.addPage({ items: [row(1, { replies: 1 })], next: 2, head: 7 }, "backward");
  receive(row(6, { ref: "m1" }));
  expect(range.messages.map(({ replies }) => replies)).toEqual([1, 1, 1, 0, 0, 0]);
});

it("a late page does not bring back redacted content", () => {
  const { range, receive } = setUp([], 3);
  receive(row(3, { kind: "redaction", ref: "m1" }));
  range.addPage({ items: [row(1, { data: "secret", parts: ["secret"], progress: "ended" })], next: 3, head: 3 }, "backward");
  range.follow();
  expect(range.items).toMatchObject([{ id: "m1", redacted: {} }]);
  expect(JSON.stringify(range.items)).not.toContain("secret");
});

it("reads again only what a redaction may have changed without its knowledge", () => {
  const like = row(4, { ref: "m1", unread: false });
  const { range, receive } = setUp([row(1, { reactions: 1, latest_reactions: [like] }), row(2, { replies: 2 }), row(3)], 9);
  receive(row(9, { kind: "redaction", ref: "m4" }));
  expect([range.get("m1")?.reactions, range.nextOutdated(10)]).toEqual([0, undefined]);
  receive(row(10, { kind: "redaction", ref: "m5" }));
  expect(range.nextOutdated(10)).toEqual({ offset: 2, limit: 1 });
  range.refresh(2, { items: [row(2, { replies: 1 })], next: 3, head: 11 });
  range.follow();
  expect([range.get("m2")?.replies, range.nextOutdated(10)]).toEqual([1, undefined]);
});

it("notices skipped items", () => {
  expect(setUp([row(1)], 2).receive(row(3))).toBe(false);
});

it("a new message touches no other one", () => {
  const { range, receive, parse } = setUp(rows(1, 200), 201);
  const before = [...range.messages];
  parse.mockClear();
  receive(row(201));
  expect(parse).toHaveBeenCalledOnce();
  expect(before.every((message, at) => message === range.messages[at])).toBe(true);
});

it("drops the other end when it is full", () => {
  const { range, receive } = setUp(rows(1, 10_000), 10_001);
  receive(row(10_001));
  expect([range.items.length, range.previous, range.isAtEnd]).toEqual([9_000, 1_001, true]);
  range.addPage({ items: rows(1, 1_001), next: 1_002, head: 10_002 }, "backward");
  expect([range.items.length, range.next, range.isAtEnd]).toEqual([9_000, 9_001, false]);
});
