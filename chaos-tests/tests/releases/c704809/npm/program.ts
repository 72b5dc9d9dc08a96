/** A program against what c704809 added to `@roomkeeper/client`. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { Client, ClientOptions, Readable, Room, RoomWindow, Storage, Transport } from "@roomkeeper/client";

export interface Setting {
  readonly sdk: typeof Sdk;
  /** `url` and `WebSocket`. */
  readonly options: ClientOptions & { readonly url: string };
  /** Makes the names of rooms and users unique. For `store` and `open` it is the release. */
  readonly key: string;
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 20));

/** Waits until a part of a snapshot has this value. */
async function until<T>(readable: Readable<T>, part: (snapshot: T) => unknown, expected: unknown): Promise<void> {
  const stop = readable.subscribe(() => {});
  const deadline = Date.now() + 60_000;
  while (!isDeepStrictEqual(part(readable.getSnapshot()), expected) && Date.now() < deadline) await pause();
  deepEqual(part(readable.getSnapshot()), expected);
  stop();
}

/** It leaves out whether an open stream is abandoned, which depends on the date. */
function describe({ data, parts, progress, replies, reactions }: Sdk.WindowMessage): string {
  const words = [data, parts.join(""), progress === "ended" && "ended", replies && `replies=${replies}`, reactions && `reactions=${reactions}`];
  return words.filter(Boolean).join(" ");
}

const shows = (window: RoomWindow, ...expected: string[]) =>
  until(window, ({ messages }) => messages.filter(({ state }) => state === "stored").map(describe), expected);

const lists = (client: Client, name: string, unread: number) =>
  until(client.grantedRooms, ({ rooms }) => rooms.map((room) => [room.name, room.unread, typeof room.lastTime]), [[name, unread, "number"]]);

/** What a window shows after {@link write}. */
const WRITTEN = ["question replies=2 reactions=1", "reply", "answer Hello ended", "unfinished Wai"] as const;

/** Writes eight items: a thread with a reaction, a reply and an ended stream, and a stream that stays open. Returns the thread's id. */
function write(room: Room): string {
  const question = room.send("question");
  room.send("+1", { ref: question, unread: false });
  room.send("reply", { ref: question });
  const answer = room.stream("answer", { ref: question });
  answer.append("Hel");
  answer.end("lo");
  room.stream("unfinished", { allowGaps: true }).append("Wai");
  return question;
}

async function request(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  ok(response.ok, text);
  return text;
}

const exportRoom = (url: string, name: string) => request(`${url}/v1/rooms/${name}/export?route=proxy`);
const importRoom = (url: string, name: string, body: string) => request(`${url}/v1/rooms/${name}/import?replace=true`, { method: "POST", body });

/** The program's own entry in the storage. */
const EXPORT = "~export";

/**
 * Leaves Ann's inbox, her copy of a restored room, and unsent replies and streams for it. Beside them is an export of the room's first
 * life, which only the stored lineage connects with the copy.
 */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const name = `seen-${key}`;
  const bob = sdk.createClient({ ...options, user: `bob-${key}` });
  await until(bob.connection, ({ status }) => status, "online");
  await bob.createRoom(name, { access: "granted" });
  await bob.room(name).grant(`ann-${key}`);
  write(bob.room(name));
  await bob.outbox.drained();
  const file = await exportRoom(options.url, name);
  await storage.write([[EXPORT, file]]);
  await importRoom(options.url, name, file);
  await bob.room(name).ask("lost");
  await bob.close();

  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage });
  const seen = ann.room(name);
  seen.window().subscribe(() => {});
  await shows(seen.window(), ...WRITTEN, "lost");
  await until(seen, ({ status }) => status, "live");
  seen.markReadUpTo(2);
  const cursor = `${options.url}/v1/rooms/${name}/cursors/read?user=ann-${key}`;
  while (JSON.parse(await request(cursor)).committed !== 2) await pause();
  await lists(ann, name, 4);
  ann.disconnect();
  write(seen);
  await ann.close();
}

/** `storage` has what the release's {@link store} left. */
export async function open({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const name = `seen-${key}`;
  const [entry] = await storage.read(EXPORT, `${EXPORT}~`);
  await importRoom(options.url, name, String(entry?.[1]));

  const ann = sdk.createClient({ ...options, user: `ann-${key}`, storage, connect: false });
  try {
    const steps = ["none", "none", "none", "open", "part", "end", "open", "part"];
    await until(ann.outbox, ({ messages }) => messages.map(({ stream }) => stream ?? "none"), steps);
    const { durable, error } = ann.outbox.getSnapshot();
    deepEqual([durable, error], [true, undefined]);
    await lists(ann, name, 4);
    const window = ann.room(name).window();
    window.subscribe(() => {});
    await shows(window, ...WRITTEN, "lost");
    await until(window, ({ read, unread }) => [read, unread], [2, 4]);
    ann.connect();
    await shows(window, ...WRITTEN, ...WRITTEN);
    await until(window, ({ restored }) => [restored?.from, restored?.lost.length], [10, 1]);
  } finally {
    await ann.close();
  }
}

export async function run({ sdk, options, key }: Setting): Promise<void> {
  const transports: Transport[] = ["websocket", "sse", "poll"];
  const clients = transports.map((transport) =>
    sdk.createClient({ ...options, user: `${transport}-${key}`, transports: [transport], spread: true, keepExpired: true }),
  );
  try {
    for (const [at, client] of clients.entries()) await until(client.connection, ({ transport }) => transport, transports[at]);
    const name = `team-${key}`;
    await clients[0]!.createRoom(name, { access: "granted" });
    const room = clients[0]!.room(name);
    const question = write(room);
    await clients[0]!.outbox.drained();
    for (const reader of clients.slice(1)) await room.grant(reader.connection.getSnapshot().user!);
    await Promise.all(clients.slice(1).map((reader) => read(sdk, reader, name, question)));
    await consumeAcrossRestore(options.url, clients[0]!.room(`notes-${key}`));
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

async function read(sdk: typeof Sdk, client: Client, name: string, question: string): Promise<void> {
  await lists(client, name, 4);
  equal(sdk.byRecency(client.grantedRooms.getSnapshot().rooms)[0]?.name, name);
  const room = client.room(name);
  await shows(room.window({ time: 1, only: "roots" }), WRITTEN[0], WRITTEN[3]);
  await shows(room.window({ ref: question }), WRITTEN[1], WRITTEN[2]);
  await until(room.window({ ref: question }), ({ root }) => root?.id, question);
  await shows(room.window({ unread: true }), ...WRITTEN);

  const window = room.window({ around: question, page: 2 });
  window.subscribe(() => {});
  await until(window, ({ status, hasNewer }) => [status, hasNewer], ["live", true]);
  await window.loadOlder();
  while (window.getSnapshot().hasNewer) await window.loadNewer();
  await shows(window, ...WRITTEN);
  const { messages } = window.getSnapshot();
  equal(messages[3]?.progress, "streaming");
  deepEqual(sdk.tallyReactions(messages[0]!, String).map(({ key }) => key), ["+1"]);
  equal(sdk.firstUnread(messages, 1)?.data, "reply");
  room.markReadUpTo(1);
  await lists(client, name, 3);
}

async function consumeAcrossRestore(url: string, room: Room): Promise<void> {
  await room.ask("kept");
  const file = await exportRoom(url, room.name);
  await room.ask("lost");
  const seen: unknown[] = [];
  for await (const item of room.consume("search", { onRestore: ({ from }) => seen.push(from) })) {
    ok(item.kind === "message");
    seen.push(item.data);
    if (item.data === "later") break;
    if (item.data === "lost") {
      await importRoom(url, room.name, file);
      room.send("later");
    }
  }
  deepEqual(seen, ["kept", "lost", 2, "later"]);
}
