import { expect, it } from "vitest";
import { readEvents, type ServerEvent } from "../../src/connection/transport/events.js";
import { SendQueue } from "../../src/connection/transport/send-queue.js";

async function parse(chunks: Uint8Array[]): Promise<ServerEvent[]> {
  const body = new ReadableStream<Uint8Array>({ pull: (stream) => (chunks.length > 0 ? stream.enqueue(chunks.shift()!) : stream.close()) });
  const events: ServerEvent[] = [];
  for await (const event of readEvents(body)) events.push(event);
  return events;
}

it("events may be split at any byte, and an incomplete one is dropped", async () => {
  const bytes = Buffer.from('event: key\r\ndata:k\r\n\r\n:\n\nretry: 5\n\nid: 1\ndata: "🙂\u2028id: 7"\n\nid: 2\ndata: {}\n');
  const expected = [{ event: "key", data: "k" }, { event: "comment" }, { id: "1", data: '"🙂\u2028id: 7"' }];
  for (let at = 0; at < bytes.length; at++) expect(await parse([bytes.subarray(0, at), bytes.subarray(at)])).toEqual(expected);
});

it("an endless line is an error", async () => {
  await expect(parse(Array(65).fill(Buffer.alloc(1024 * 1024, "x")))).rejects.toThrow("more than");
});

it("a body has at most max_frame bytes", () => {
  const queue = new SendQueue();
  for (const frame of ["a", "ää", "ää", "12345678"]) queue.push(frame);
  expect([queue.take(8), queue.take(8), queue.take(8), queue.bytes]).toEqual(["a\nää", "ää", "12345678", 0]);
});

it("a full queue refuses large frames before small ones", () => {
  const queue = new SendQueue();
  queue.push("x".repeat(4 * 1024 * 1024));
  expect(() => queue.push("x".repeat(2_000))).toThrow("waiting to be sent");
  for (let n = 0; n < 4_096; n++) queue.push("x".repeat(1_023));
  expect(() => queue.push("x")).toThrow("waiting to be sent");
});
