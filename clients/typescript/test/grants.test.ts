/** Granted rooms against real nodes. */
import { afterEach, expect, it } from "vitest";
import { WebSocket } from "ws";
import { type Client, type ClientOptions, createClient, memoryStorage, type Room, type Storage } from "../src/index.js";
import { newRoom, stored, until } from "./support/data.js";
import { url } from "./support/nodes.js";

const clients: Client[] = [];
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));

async function connect(user: string, options: ClientOptions = {}): Promise<Client> {
  const client = createClient({ url: url(), user, WebSocket, ...options });
  clients.push(client);
  await until(client, "online");
  return client;
}

function open(client: Client, name: string): Room {
  const room = client.room(name);
  room.subscribe(() => {});
  return room;
}

/** A new granted room of Ann's, with a message. `user` is unused, and needs escaping in the name of its notices. */
async function setUp(): Promise<{ ann: Client; name: string; room: Room; user: string }> {
  const [ann, name] = [await connect("ann", { url: url(2) }), newRoom()];
  await ann.createRoom(name, { access: "granted" });
  const room = open(ann, name);
  room.send("secret");
  await ann.outbox.drained();
  return { ann, name, room, user: `bob:100%${name.slice(-8)}` };
}

const contentOf = async (storage: Storage) => JSON.stringify(await storage.read("", "\uffff"));

it("a room opens with a grant, ends with its revocation, and opens again with the next grant", async () => {
  const { ann, name, room, user } = await setUp();
  const storage = memoryStorage();
  const bob = await connect(user, { storage });
  const theirs = open(bob, name);
  await expect.poll(theirs.getSnapshot).toMatchObject({ status: "failed", revoked: true });

  await room.grant(user);
  await expect.poll(() => stored(theirs)).toEqual(["secret"]);
  await expect.poll(() => contentOf(storage)).toContain("secret");
  const page = await theirs.grants({ limit: 1 });
  expect(page.grants).toMatchObject([{ user: "ann", actions: expect.arrayContaining(["manage"]) }]);
  expect((await theirs.grants({ after: page.next! })).grants).toMatchObject([{ user, since: 1 }]);
  await expect(theirs.revoke("ann")).rejects.toMatchObject({ code: "forbidden" });
  await expect(room.revoke()).rejects.toMatchObject({ code: "conflict" });

  await room.revoke(user);
  await expect.poll(theirs.getSnapshot).toMatchObject({ status: "failed", revoked: true, items: [] });
  await expect.poll(() => contentOf(storage)).not.toContain("secret");

  await room.grant(user, { since: "now" });
  room.send("welcome back");
  await ann.outbox.drained();
  await expect.poll(() => stored(theirs)).toEqual(["welcome back"]);
  await theirs.revoke();
  await expect
    .poll(() => room.getSnapshot().accessChanges?.map(({ kind, from }) => [kind, from]))
    .toEqual([
      ["grant", "ann"],
      ["revocation", "ann"],
      ["grant", "ann"],
      ["revocation", user],
    ]);
});

it("a grant that allows only reading keeps the room open", async () => {
  const { name, room, user } = await setUp();
  await room.grant(user, { actions: ["subscribe"] });
  const bob = await connect(user);
  const theirs = open(bob, name);
  theirs.presence.subscribe(() => {});
  theirs.send("refused");
  await expect(bob.outbox.drained()).rejects.toMatchObject({ code: "forbidden" });
  room.send("more");
  await expect.poll(() => stored(theirs)).toEqual(["secret", "more"]);
  expect(theirs.getSnapshot().status).toBe("live");
});

it.each([
  ["sends to the room", true],
  ["does not touch the room", false],
])("a device that was offline deletes its copy when it returns and %s", async (_, isSending) => {
  const { name, room, user } = await setUp();
  await room.grant(user);
  const storage = memoryStorage();
  const before = await connect(user, { storage });
  const theirs = open(before, name);
  await expect.poll(() => stored(theirs)).toEqual(["secret"]);
  before.disconnect();
  if (isSending) theirs.send("too late");
  await before.close({ discard: true });
  expect(await contentOf(storage)).toContain("secret");

  await room.revoke(user);
  const after = await connect(user, { storage });
  await expect.poll(() => contentOf(storage)).not.toContain("secret");
  await Promise.allSettled([after.outbox.drained()]);
  const refused = { state: "refused", error: { code: "forbidden", cause: "no_grant", message: expect.stringMatching(/^no grant/) } };
  expect(after.outbox.getSnapshot().messages).toMatchObject(isSending ? [refused] : []);
});

it("a notice deletes the copy of a room that is not open", async () => {
  const { name, room, user } = await setUp();
  await room.grant(user);
  const storage = memoryStorage();
  const before = await connect(user, { storage });
  const theirs = open(before, name);
  await expect.poll(() => stored(theirs)).toEqual(["secret"]);
  await before.close();

  const after = await connect(user, { storage });
  after.grantedRooms.subscribe(() => {});
  // The device has checked its rooms, and from now on relies on the notices.
  await expect.poll(() => contentOf(storage)).toMatch(/"next":\d/);
  await room.revoke(user);
  await expect.poll(() => contentOf(storage)).not.toContain("secret");
});

it("the user's rooms follow grants and joined rooms, and are there offline without content", async () => {
  const { ann, name, room, user } = await setUp();
  const storage = memoryStorage();
  const bob = await connect(user, { storage });
  const list = bob.grantedRooms;
  list.subscribe(() => {});
  await expect.poll(list.getSnapshot).toEqual({ status: "live", rooms: [], badge: { rooms: 0, messages: 0, mentions: 0 } });

  const id = room.send("second");
  room.edit(id, "second, edited");
  room.send("like", { ref: id, unread: false });
  await ann.outbox.drained();
  await room.grant(user);
  await expect.poll(() => list.getSnapshot().rooms).toMatchObject([{ name, unread: 2, last: { id, from: "ann", data: "second, edited" } }]);

  const theirs = open(bob, name);
  await expect.poll(() => theirs.getSnapshot().status).toBe("live");
  theirs.markRead();
  const third = room.send("third");
  await expect.poll(() => list.getSnapshot().rooms).toMatchObject([{ unread: 1, last: { data: "third" } }]);
  room.redact(third);
  await expect.poll(() => list.getSnapshot().rooms).toMatchObject([{ unread: 0, last: { id } }]);

  await expect.poll(() => contentOf(storage)).toContain(`"name":"${name}"`);
  const offline = createClient({ url: url(), user, WebSocket, storage, connect: false });
  clients.push(offline);
  offline.grantedRooms.subscribe(() => {});
  await expect.poll(offline.grantedRooms.getSnapshot).toMatchObject({ status: "stale", rooms: [{ name }] });
  expect(offline.grantedRooms.getSnapshot().rooms[0]).not.toHaveProperty("last");

  await ann.deleteRoom(name);
  await expect.poll(() => list.getSnapshot().rooms).toEqual([]);
});

it("the server refuses edits of other users' messages, and of redacted ones", async () => {
  const { ann, name, room, user } = await setUp();
  await room.grant(user);
  const bob = await connect(user);
  const theirs = open(bob, name);
  await expect.poll(() => stored(theirs)).toEqual(["secret"]);
  theirs.edit(theirs.getSnapshot().messages[0]!.id, "forged");
  const own = theirs.send("rude");
  await expect(bob.outbox.drained()).rejects.toMatchObject({ code: "forbidden" });
  bob.disconnect();
  theirs.edit(own, "polite");
  room.redact(own);
  await ann.outbox.drained();
  bob.connect();
  await expect(bob.outbox.drained()).rejects.toMatchObject({ code: "gone" });
  expect(bob.outbox.getSnapshot().messages.map(({ error }) => error?.code)).toEqual(["forbidden", "gone"]);
  await expect.poll(() => theirs.getSnapshot().items).toMatchObject([{ data: "secret" }, { id: own, redacted: { own: true } }]);
});
