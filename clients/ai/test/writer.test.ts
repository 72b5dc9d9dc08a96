import { expect, onTestFinished, test, vi } from "vitest";
import { ChunkWriter } from "../src/writer.js";

function newWriter() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const sizes: number[] = [];
  const append = (part: unknown) => void sizes.push(Buffer.byteLength(JSON.stringify(part)));
  const writer = new ChunkWriter({ id: "", append, end: append }, (error) => expect.unreachable(String(error)));
  return { sizes, writer, say: (delta: string) => writer.add({ type: "text-delta", id: "t", delta }) };
}

test("ten minutes of tokens fit a stream", () => {
  const { sizes, say } = newWriter();
  for (let ms = 0; ms < 600_000; ms += 25) {
    say("word ");
    vi.advanceTimersByTime(25);
  }
  expect(sizes.length).toBeGreaterThan(1_000);
  expect(sizes.length).toBeLessThan(4_096);
});

test("the writer throws before the room would refuse a part", () => {
  const { sizes, writer, say } = newWriter();
  expect(() => writer.add({ type: "data-large", data: "ü".repeat(33_000) })).toThrow("a data-large chunk has");
  expect(() => {
    for (let n = 0; n < 100; n++) say("ü".repeat(10_000));
  }).toThrow("the answer is too long");
  vi.runAllTimers();
  expect(Math.max(...sizes)).toBeLessThan(64 << 10);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(1 << 20);
});
