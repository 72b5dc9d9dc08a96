/** Consumers with cursors, against real nodes. */
import { afterEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { type Client, type ConsumedItem, type Consumer, createClient } from "../src/index.js";
import { newRoom, stored, until } from "./support/data.js";
import { allReady, createRoom, killOwner, url } from "./support/nodes.js";

const clients: Client[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await allReady();
});

function connect(user: string): Client {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket });
  clients.push(client);
  return client;
}

const numbers = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, n) => first + n);

async function publish(name: string, data: readonly number[]): Promise<Client> {
  const writer = connect("writer");
  writer.room(name).sendAll(data);
  await writer.outbox.drained();
  return writer;
}

/** Runs the loop in the background, without committing. */
function collect(consumer: Consumer): { items: ConsumedItem[]; offsets: () => number[]; ended: Promise<unknown> } {
  const items: ConsumedItem[] = [];
  const loop = async () => {
    for await (const item of consumer) items.push(item);
  };
  return { items, offsets: () => items.map(({ offset }) => offset), ended: loop().catch((error: unknown) => error) };
}

it("the next consumer of a name continues after the last commit", async () => {
  const name = newRoom();
  await publish(name, numbers(1, 6));
  const first = connect("worker").room(name).consume("mailer");
  for await (const { offset } of first) if (offset === 4) break;
  await expect(first.commit(5)).rejects.toThrow("offset: 5 is not the offset of an item that this consumer has received");
  await first.commit(3);

  const worker = connect("worker");
  const [second, other] = [collect(worker.room(name).consume("mailer")), collect(worker.room(name).consume("indexer"))];
  await expect.poll(second.offsets).toEqual([4, 5, 6]);
  await expect.poll(other.offsets).toEqual(numbers(1, 6));
  await worker.close();
  expect(await Promise.all([second.ended, other.ended])).toEqual([undefined, undefined]);
});

it("credit holds back the consumer, but not the client's room", async () => {
  const name = newRoom();
  const worker = connect("worker");
  const room = worker.room(name);
  const consumer = room.consume("mailer", { credit: 2 });
  const { offsets } = collect(consumer);
  room.subscribe(() => {});
  await publish(name, numbers(1, 6));
  await expect.poll(() => stored(room)).toEqual(numbers(1, 6));
  await expect.poll(offsets).toEqual([1, 2]);
  await consumer.commit(1);
  await expect.poll(offsets).toEqual([1, 2, 3]);
  expect(() => room.consume("mailer", { credit: 0 })).toThrow("credit: 0 is not a whole number from 1 to 10000");
});

it("each item arrives once, across a reconnect and the death of the owner", async () => {
  const name = newRoom();
  await publish(name, numbers(1, 40));
  const worker = connect("worker");
  const consumer = worker.room(name).consume("mailer", { credit: 5 });
  const seen: unknown[] = [];
  for await (const item of consumer) {
    seen.push(item.kind === "message" && item.data);
    if (item.offset === 10) {
      worker.disconnect();
      setTimeout(worker.connect);
    }
    if (item.offset === 20) await killOwner(name);
    await consumer.commit();
    if (item.offset === 40) break;
  }
  expect(seen).toEqual(numbers(1, 40));
});

it("trimmed items are a gap, changes are items, and deleting the room ends the loop", async () => {
  const name = newRoom();
  await createRoom(name, 3);
  const writer = await publish(name, [1]);
  const room = connect("worker").room(name);
  const first = room.consume("mailer");
  for await (const _ of first) break;
  await first.commit();
  await publish(name, numbers(2, 6));

  const { items, ended } = collect(room.consume("mailer"));
  await expect
    .poll(() => items)
    .toMatchObject([{ reason: "trimmed", first: 2, last: 3, offset: 3 }, { data: 4 }, { data: 5 }, { data: 6 }]);
  const ref = items.at(-1)!.id;
  writer.room(name).edit(ref, "six");
  await expect.poll(() => items.at(-1)).toMatchObject({ kind: "edit", ref, data: "six", from: "writer", offset: 7 });
  writer.room(name).redact(ref);
  await expect.poll(() => items.at(-1)).toMatchObject({ kind: "redaction", ref, offset: 8 });
  await until(writer, "online");
  await writer.deleteRoom(name);
  expect(await ended).toMatchObject({ code: "recreated" });
});
