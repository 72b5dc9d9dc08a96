/** A program against what 62b355e added to `@roomkeeper/client`. The nodes run the release's example apps. */
import { deepEqual, equal, rejects } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type * as Sdk from "@roomkeeper/client";
import type { Client, ClientOptions, Readable, Room, Storage } from "@roomkeeper/client";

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

const shows = (room: Room, ...expected: string[]) =>
  until(room, ({ messages }) => messages.map(({ data, state, edited, ref, unread }) =>
    [data, state, edited && "edited", ref && unread === false && "quiet"].filter(Boolean).join(" ")), expected);

const lists = (client: Client, ...expected: string[]) => until(client.grantedRooms, ({ rooms }) => rooms.map(({ name }) => name), expected);

/** A client closes its storage, which the next user still needs. */
const keptOpen = (storage: Storage): Storage => ({ ...storage, close: async () => {} });

/** What a room shows after {@link write}. */
const WRITTEN = ["uno stored edited", "reaction stored quiet"];

function write(room: Room): void {
  const [edited, redacted] = room.sendAll(["one", "secret"]);
  room.edit(edited!, "uno");
  room.redact(redacted!);
  room.send("reaction", { ref: edited!, unread: false });
}

/** Leaves Ann's copy and list of granted rooms, her unsent edit, redaction and reaction, and an unsent message of Bob. */
export async function store({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: "ann", storage: keptOpen(storage) });
  await until(ann.connection, ({ status }) => status, "online");
  const seen = ann.room(`seen-${key}`);
  await ann.createRoom(seen.name, { access: "granted" });
  seen.subscribe(() => {});
  await seen.grant("bob");
  write(seen);
  await ann.outbox.drained();
  await shows(seen, ...WRITTEN);
  await lists(ann, seen.name);
  ann.disconnect();
  write(ann.room(`unsent-${key}`));
  await ann.close();

  const bob = sdk.createClient({ ...options, user: "bob", storage });
  await until(bob.connection, ({ status }) => status, "online");
  bob.disconnect();
  bob.room(`unsent-${key}`).send("of bob");
  await bob.close();
}

/** `storage` has what the release's {@link store} left. */
export async function open({ sdk, options, key }: Setting, storage: Storage): Promise<void> {
  const ann = sdk.createClient({ ...options, user: "ann", storage: keptOpen(storage), connect: false });
  await until(ann.outbox, ({ messages }) => messages.map(({ action }) => action ?? "send"), ["send", "send", "edit", "redact", "send"]);
  const { durable, error } = ann.outbox.getSnapshot();
  deepEqual([durable, error], [true, undefined]);
  const seen = ann.room(`seen-${key}`);
  await shows(seen, ...WRITTEN);
  await until(seen, ({ accessChanges }) => accessChanges?.map(({ kind, user }) => [kind, user]), [["grant", "bob"]]);
  await lists(ann, seen.name);
  ann.connect();
  await ann.outbox.drained();
  await ann.close();

  const bob = sdk.createClient({ ...options, user: "bob", storage });
  await shows(bob.room(`unsent-${key}`), ...WRITTEN, "of bob stored");
  await bob.close();
}

export async function run({ sdk, options, key }: Setting): Promise<void> {
  const connect = (user: string) => sdk.createClient({ ...options, user: `${user}-${key}`, storage: sdk.memoryStorage() });
  const ann = connect("ann");
  const bob = connect("bob");
  try {
    for (const client of [ann, bob]) await until(client.connection, ({ status }) => status, "online");
    await chat(ann, bob, key);
    await consume(ann.room(`team-${key}`));
    const vote = { type: "vote", choice: "soup" };
    equal(await ann.room(`poll:${key}`).ask(vote, { unread: false }), 1);
    await until(bob.room(`poll:${key}`).watch("result"), ({ value }) => value, { soup: 1 });
  } finally {
    await Promise.all([ann.close(), bob.wipe()]);
  }
}

async function chat(ann: Client, bob: Client, key: string): Promise<void> {
  const name = `team-${key}`;
  await ann.createRoom(name, { access: "granted" });
  await rejects(ann.createRoom(name), { code: "already_exists" });
  const mine = ann.room(name);
  await mine.ask("before the grant");
  await mine.grant(`bob-${key}`, { actions: ["subscribe", "history"], since: "now" });
  deepEqual((await mine.grants({ after: `ann-${key}`, limit: 1 })).grants.map(({ user, since }) => [user, since]), [[`bob-${key}`, 2]]);
  await lists(bob, name);
  await bob.grantedRooms.refresh();

  const theirs = bob.room(name);
  theirs.subscribe(() => {});
  write(mine);
  await shows(theirs, ...WRITTEN);
  deepEqual((await bob.rooms({ granted: true, last: true })).rooms.map(({ actions }) => actions), [["subscribe", "history"]]);
  await mine.revoke(`bob-${key}`);
  await until(theirs, ({ status, revoked, messages }) => [status, revoked, messages], ["failed", true, []]);
  await lists(bob);
}

/** Each consumer continues behind the commit of the one before it. */
async function consume(room: Room): Promise<void> {
  for (const kind of ["message", "grant"]) {
    const consumer = room.consume("search", { credit: 1 });
    for await (const item of consumer) {
      equal(item.kind, kind);
      await consumer.commit();
      break;
    }
    consumer.close();
  }
}
