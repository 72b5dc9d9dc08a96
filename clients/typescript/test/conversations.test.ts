/** Conversations against real nodes. mentions.test.ts and counts.test.ts have the client's own rules. */
import { afterEach, beforeEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { type Client, createClient, type Readable, tallyReactions } from "../src/index.js";
import { newRoom } from "./support/data.js";
import { allReady, url } from "./support/nodes.js";

const clients: Client[] = [];
beforeEach(allReady);
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));

async function connect(user: string): Promise<Client> {
  const client = createClient({ url: [url(1), url(2), url(3)], user, WebSocket });
  clients.push(client);
  await expect.poll(() => client.connection.getSnapshot().status).toBe("online");
  return client;
}

async function open<S extends Readable<{ status: string }>>(store: S): Promise<S> {
  store.subscribe(() => {});
  await expect.poll(() => store.getSnapshot().status).toBe("live");
  return store;
}

/** Ann's room with a user who has no other. */
async function setUp() {
  const name = newRoom();
  const user = `bob-${name.slice(-8)}`;
  const [ann, bob] = await Promise.all([connect("ann"), connect(user)]);
  const options = { meta: { title: "Lunch" }, receipts: true, members: [user, "ann"], ifMissing: true } as const;
  const create = () => ann.createRoom(name, options);
  expect(await create()).toEqual({ existed: false });
  return { ann, bob, user, create, room: ann.room(name), theirs: bob.room(name) };
}

it("an open room, a second device and the server agree on a conversation and its badge", async () => {
  const { ann, bob, user, create, room, theirs } = await setUp();
  const inboxes = await Promise.all([open(bob.grantedRooms), open((await connect(user)).grantedRooms)]);
  await open(theirs.window());
  const agree = async (line: object, badge: object) => {
    for (const inbox of inboxes) await expect.poll(inbox.getSnapshot).toMatchObject({ rooms: [line], badge });
    expect((await bob.unread()).users[user]).toEqual(badge);
  };
  const ref = room.send("question");
  room.send("for you", { mentions: { users: [user] } });
  room.send("detail", { ref, thread: true });
  const inThread = room.send("for all", { ref, thread: true, mentions: { all: true } });
  await ann.outbox.drained();
  const described = { meta: { title: "Lunch" }, receipts: true, memberCount: 2, firstMembers: ["ann", user] };
  await agree({ ...described, unread: 2, mentions: 2, last: { data: "for you" } }, { rooms: 1, messages: 3, mentions: 2 });

  room.redact(inThread);
  await Promise.all([room.describe({ meta: { title: "Dinner" } }), theirs.notify({ level: "mentions" })]);
  expect(await create()).toEqual({ existed: true });
  await agree({ meta: { title: "Dinner" }, notify: { level: "mentions" }, mentions: 1 }, { rooms: 1, messages: 1, mentions: 1 });

  const notify = { level: "all", mutedUntil: Date.now() + 3_600_000 } as const;
  expect(await theirs.notify(notify)).toEqual(notify);
  await agree({ notify }, { rooms: 0, messages: 0, mentions: 0 });

  await theirs.notify({ level: "mentions" });
  const own = theirs.send("a question back");
  await bob.outbox.drained();
  room.send("quote", { ref: own });
  room.send("answer", { ref: own, thread: true });
  await ann.outbox.drained();
  const channel = theirs.window();
  await expect.poll(() => channel.getSnapshot().messages.at(-1)?.data).toBe("answer");
  theirs.markReadUpTo(channel.getSnapshot().messages.at(-3)!.offset!);
  const threads = { threadUnread: 1, threads: [{ root: own, unread: 1 }] };
  await agree({ unread: 1, replies: 1, ...threads }, { rooms: 1, messages: 2, mentions: 0 });
  channel.markRead();
  await agree({ unread: 0, ...threads }, { rooms: 1, messages: 1, mentions: 0 });
  (await open(theirs.window({ ref: own }))).markRead();
  expect(bob.grantedRooms.getSnapshot().badge.rooms).toBe(0);
  await agree({ unread: 0 }, { rooms: 0, messages: 0, mentions: 0 });
  room.send("one more", { ref: own, thread: true });
  await ann.outbox.drained();
  await agree(threads, { rooms: 1, messages: 1, mentions: 0 });
  await expect.poll(() => channel.getSnapshot().messages.at(-1)?.data).toBe("one more");
  theirs.markRead();
  await agree({ unread: 0 }, { rooms: 0, messages: 0, mentions: 0 });
});

it("a member can start with nothing unread, which is not the same as having seen it", async () => {
  const { ann, user, room } = await setUp();
  room.send("old news", { mentions: { all: true } });
  await ann.outbox.drained();
  await room.grant(`new-${user}`, { unread: false });
  const newcomer = await connect(`new-${user}`);
  const inbox = await open(newcomer.grantedRooms);
  const theirs = await open(newcomer.room(room.name));
  await expect.poll(theirs.getSnapshot).toMatchObject({ unread: 0, messages: [{ data: "old news" }] });
  expect(inbox.getSnapshot().badge.rooms).toBe(0);
  await newcomer.close();
  room.seen.subscribe(() => {});
  (await open(room)).markRead();
  await expect.poll(() => Object.keys(room.seen.getSnapshot())).toEqual(["ann"]);
});

it("members see how far the others have read, and a thread has its own position", async () => {
  const { ann, user, room, theirs } = await setUp();
  const ref = room.send("question");
  for (const data of [1, 2]) room.send(data, { ref, thread: true });
  await ann.outbox.drained();
  const unreadOf = async (reader: string) => {
    const client = await connect(reader);
    const { root } = (await open(client.room(room.name).window({ ref }))).getSnapshot();
    await client.close();
    return root?.unreadReplies;
  };
  expect(await unreadOf(user)).toBe(2);
  room.seen.subscribe(() => {});
  const thread = await open(theirs.window({ ref }));
  thread.markRead();
  await expect.poll(() => room.seen.getSnapshot()[user]).toBe(thread.getSnapshot().messages.at(-1)!.offset);
  for (const reader of [user, "ann"]) await expect.poll(() => unreadOf(reader)).toBe(0);
});

it("a reaction that others have pushed out of the list is counted, and can be taken back", async () => {
  const { ann, bob, room, theirs } = await setUp();
  const ref = room.send("question");
  await ann.outbox.drained();
  const heart = theirs.send("heart", { ref, unread: false });
  await bob.outbox.drained();
  room.sendAll(Array(101).fill("thumb"), { ref, unread: false });
  await ann.outbox.drained();
  const window = await open(theirs.window({ around: ref }));
  const tally = () => tallyReactions(window.getSnapshot().messages[0]!, String).map(({ key, count, own }) => [key, count, ...own]);
  expect(tally()).toEqual([
    ["heart", 1, heart],
    ["thumb", 1],
  ]);
  theirs.redact(heart);
  await bob.outbox.drained();
  await expect.poll(tally).toEqual([["thumb", 1]]);
});

it("a restricted member keeps the room, and sends again when that is lifted", async () => {
  const { bob, user, room, theirs } = await setUp();
  const inbox = await open(bob.grantedRooms);
  await open(theirs);
  const until = Date.now() + 3_600_000;
  await room.restrict(user, until);
  await expect.poll(() => inbox.getSnapshot().rooms[0]?.restrictedUntil).toBe(until);
  expect((await room.grants()).grants.find((grant) => grant.user === user)?.restrictedUntil).toBe(until);
  const id = theirs.send("muted");
  await expect(bob.outbox.drained()).rejects.toMatchObject({ code: "forbidden" });
  expect(theirs.getSnapshot()).toMatchObject({ status: "live", messages: [{ state: "refused", error: { code: "forbidden" } }] });
  await room.restrict(user, 0);
  bob.outbox.retry(id);
  await expect.poll(theirs.getSnapshot).toMatchObject({ messages: [{ state: "stored" }] });
});
