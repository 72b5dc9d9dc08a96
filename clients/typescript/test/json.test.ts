/** Values that JSON cannot hold. */
import { afterAll, expect, it } from "vitest";
import { createClient } from "../src/index.js";

const client = createClient({ url: "http://127.0.0.1:9", user: "ann", connect: false });
const room = client.room<unknown>("a");
afterAll(() => client.close({ discard: true }));

it.each<[string, unknown]>([
  ["this Uint8Array", new Uint8Array([1])],
  ["this Uint8Array", Buffer.from("a")],
  ["this ArrayBuffer", new ArrayBuffer(1)],
  ["this Blob", new Blob(["a"])],
  ["this Map", new Map([[1, 2]])],
  ["this Set", new Set([1])],
  ["this Error", new Error("a")],
  ["this RegExp", /a/],
  ["this Promise", Promise.resolve()],
  ["this Function", () => {}],
  ["this Symbol", Symbol("a")],
  ["this BigInt", 1n],
  ["NaN", Number.NaN],
  ["-Infinity", Number.NEGATIVE_INFINITY],
  ["an invalid Date", new Date(Number.NaN)],
  ["undefined", undefined],
])("%s is refused wherever the client takes JSON, with its path", async (kind, value) => {
  const data = { list: [0, value] } as never;
  const message = `.list[1]: JSON cannot hold ${kind};`;
  expect(() => room.send(value)).toThrow(TypeError);
  expect(() => room.sendAll(["a", data])).toThrow(`data[1]${message}`);
  expect(() => room.watch("view", data)).toThrow(`args${message}`);
  for (const call of [room.ask, room.signal, () => room.hold([data], 1)]) await expect(call(data)).rejects.toThrow(`data${message}`);
  expect(client.outbox.getSnapshot().messages).toEqual([]);
});

it("dates become strings, `toJSON` is used, instances become plain objects, and undefined fields are dropped", () => {
  class Point {
    readonly x = 1;
  }
  room.send({ at: new Date(0), point: new Point(), price: { toJSON: () => 5 }, none: undefined, empty: null });
  expect(room.getSnapshot().messages[0]!.data).toStrictEqual({ at: "1970-01-01T00:00:00.000Z", point: { x: 1 }, price: 5, empty: null });
});
