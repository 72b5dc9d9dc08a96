/** Closing a client while its disk is late. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { memoryStorage } from "../src/index.js";
import { Vault } from "../src/storage/vault.js";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it.each([
  ["while close waits", 4_500],
  ["after close has returned", 60_000],
])("a write behind a late one is stored before the storage closes, if the disk answers %s", async (_, answerMs) => {
  const disk = memoryStorage();
  const answered = new Promise((resolve) => setTimeout(resolve, answerMs));
  let storedAtClose: unknown;
  const vault = new Vault(
    {
      ...disk,
      write: (entries) => answered.then(() => disk.write(entries)),
      close: async () => {
        storedAtClose = await disk.read("o/", "o/\uffff");
      },
    },
    { changed: () => {}, recovered: () => {}, lost: () => [] },
  );
  void vault.write([["o/1", "first"]]);
  await vi.advanceTimersByTimeAsync(4_000);
  await vault.write([["o/2", "second"]]);

  const closed = vault.close();
  await vi.advanceTimersByTimeAsync(3_000);
  await closed;
  await vi.runAllTimersAsync();

  expect(storedAtClose).toEqual([
    ["o/1", "first"],
    ["o/2", "second"],
  ]);
});
