/** After an erasure, the server shows an alias in place of the user's id. No copy may keep the id. */
import { beforeEach, expect, it, vi } from "vitest";
import { wasErased } from "../src/messenger.js";
import { close, connect, disk, page, pass, server, shown } from "./support/fake-device.js";

const ALIAS = "~erased:0123456789abcdef";
const joins = (): number => server.commands.filter((command) => command === "join").length;

beforeEach(() => {
  server.add({ kind: "grant", user: "eva", from: "bob" });
  server.add({ data: "secret", from: "eva" });
});

it.each(["open", "offline"])("a room that is %s during the erasure reads its items again, once", async (state) => {
  const { client, room } = await page();
  if (state === "offline") client.disconnect();
  server.eraseAs("eva", ALIAS);
  if (state === "offline") client.connect();
  await pass();
  await pass();
  expect(shown(room)).toEqual([`(${ALIAS})`]);
  expect(JSON.stringify(room.getSnapshot()) + (await disk())).not.toMatch(/secret|"eva"/);

  const joinsBefore = joins();
  server.add({ data: "I am new", from: "eva" });
  await pass();
  const { items, accessChanges = [] } = room.getSnapshot();
  const authors = items.map((item) =>
    item.kind === "gap" ? { user: item.redacted?.from, offset: item.last } : { user: item.from, offset: item.offset! },
  );
  expect([authors.map((author) => wasErased(accessChanges, author)), joins()]).toEqual([[true, false], joinsBefore]);
});

it("a closed room leaves the device", async () => {
  await close((await page()).client);
  expect(await disk()).toContain("secret");
  server.eraseAs("eva", ALIAS);
  connect();
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await disk()).not.toMatch(/secret|"eva"/);
});
