/** A program against what 32edbe5 added to `@roomkeeper/client`. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { ClientOptions, NamedFile, Readable, Storage } from "@roomkeeper/client";

export interface Setting {
  readonly sdk: typeof Sdk;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions & { readonly url: string };
  /** Makes the names of rooms and users unique. For `store` and `open` it is the release. */
  readonly key: string;
}

const NUMBERS = [1, 2, 3];

/** A text file that contains its name. */
const note = (name: string): NamedFile => ({ data: new Blob([name]), name, type: "text/plain" });
const pause = () => new Promise((resolve) => setTimeout(resolve, 20));

/** Waits until a part of a snapshot has this value, and returns the snapshot. */
async function until<T>(readable: Readable<T>, part: (snapshot: T) => unknown, expected: unknown): Promise<T> {
  const stop = readable.subscribe(() => {});
  const deadline = Date.now() + 60_000;
  while (!isDeepStrictEqual(part(readable.getSnapshot()), expected) && Date.now() < deadline) await pause();
  const snapshot = readable.getSnapshot();
  deepEqual(part(snapshot), expected);
  stop();
  return snapshot;
}

/** Leaves an outbox in which one message was rewritten by an edit, one was discarded, and one has a file. */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage });
  await until(ann.connection, ({ status }) => status, "online");
  ann.disconnect();
  const room = ann.room(`outbox-${key}`);
  const edited = room.send("draft");
  const discarded = room.send("discarded");
  for (const number of NUMBERS) room.send(number);
  room.edit(edited, "edited");
  ann.outbox.discard(discarded);
  room.send("with a file", { files: [note("order.txt")] });
  await until(ann.outbox, ({ durable }) => durable, true);
  await ann.close();
}

/** `storage` has what the release's {@link store} left. */
export async function open({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const saved = JSON.stringify(await storage.read("", "\uffff"));
  deepEqual(["edited", "draft", "discarded"].map((text) => saved.includes(text)), [true, false, false]);
  const name = `outbox-${key}`;
  const expected = ["edited", ...NUMBERS, "with a file"];
  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage, connect: false });
  try {
    const outbox = await until(ann.outbox, ({ messages }) => messages.map(({ data }) => data), expected);
    deepEqual([outbox.durable, outbox.error], [true, undefined]);
    ann.connect();
    await ann.outbox.drained();
    const response = await fetch(`${options.url}/v1/rooms/${name}/messages?from=1&limit=1000&route=proxy`);
    const { items } = (await response.json()) as { items: { data: unknown; files?: { id: string }[] }[] };
    deepEqual(items.map(({ data }) => data), expected);
    equal(await (await ann.room(name).download(items.at(-1)!.files![0]!.id)).text(), "order.txt");
  } finally {
    await ann.close();
  }
}

export async function run({ sdk, options, key }: Setting): Promise<void> {
  const name = `talk-${key}`;
  const member = `dan-${key}`;
  const cat = sdk.createClient({ ...options, user: `cat-${key}` });
  const dan = sdk.createClient({ ...options, user: member });
  try {
    for (const client of [cat, dan]) await until(client.connection, ({ status }) => status, "online");
    await cat.createRoom(name, { access: "granted", meta: { title: "Lunch" } });
    const room = cat.room(name);
    room.send("before the grant");
    await cat.outbox.drained();
    await room.grant(member, { unread: false });
    const question = room.send("soup today", { files: [note("menu.txt")] });
    await cat.outbox.drained();
    await until(dan.grantedRooms, ({ rooms: [line] }) => [line?.meta?.title, line?.unread], ["Lunch", 1]);

    dan.room(name).send("or salad", { ref: question, thread: true });
    await dan.outbox.drained();
    const { rooms } = await until(cat.grantedRooms, ({ rooms: [line] }) => line?.threadUnread, 1);
    const threads: readonly Sdk.UnreadThread[] = rooms[0]!.threads!;
    deepEqual(threads.map(({ root, unread, mentions }) => [root, unread, mentions]), [[question, 1, 0]]);

    await showFile(dan.room(name), question);
    equal(await cat.mayKeepLocation(note("menu.txt")), false);
  } finally {
    await Promise.all([cat.close(), dan.close()]);
  }
}

async function showFile(room: Sdk.Room, message: string): Promise<void> {
  const find = ({ messages }: Sdk.RoomSnapshot) => messages.find(({ id }) => id === message)?.files?.[0];
  const file = find(await until(room, (snapshot) => find(snapshot)?.name, "menu.txt"))!;
  // Stands in for an `<img>`.
  const element: Sdk.FileElement = Object.assign(new EventTarget(), { src: "", currentSrc: "", removeAttribute: () => {} });
  const stop = room.showFile(file.id, element, { onError: (error) => ok(!error, error) });
  const deadline = Date.now() + 60_000;
  while (element.src === "" && Date.now() < deadline) await pause();
  equal(await (await fetch(element.src)).text(), "menu.txt");
  stop();
}
