/** Clients of a room that an import takes back to an earlier export, on real nodes. */
import { execFileSync } from "node:child_process";
import { beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { WebSocket } from "ws";
import { type Client, createClient } from "../src/index.js";
import { newRoom, stored, until } from "./support/data.js";
import { allReady, deploy, url } from "./support/nodes.js";

beforeAll(allReady);

async function connect(user: string, node: 1 | 2 | 3): Promise<Client> {
  const client = createClient({ url: url(node), user, WebSocket });
  onTestFinished(client.close);
  await until(client, "online");
  return client;
}

/** Exports a room. Returns the function that replaces the room with that export. */
function save(room: string): () => void {
  const run = (input: string, ...args: string[]) =>
    execFileSync(process.env["ROOMKEEPER_BIN"]!, ["room", ...args, "--url", url()], { env: {}, input, encoding: "utf8", stdio: "pipe" });
  const file = run("", "export", room);
  return () => run(file, "import", room, "--replace");
}

// One node owns the room, and the others relay.
it.each([1, 2, 3] as const)("a room, its outbox, the list and a consumer continue twice, on node %i", async (node) => {
  const ann = await connect(newRoom(), node);
  const room = ann.room(newRoom());
  await ann.createRoom(room.name, { access: "granted" });
  for (const store of [room, ann.grantedRooms]) store.subscribe(() => {});
  const onRestore = vi.fn();
  const consumer = room.consume("worker", { onRestore });
  const items = consumer[Symbol.asyncIterator]();
  await room.ask("kept");
  const restore = save(room.name);
  await room.ask("lost");
  for (const data of ["kept", "lost"]) expect((await items.next()).value).toMatchObject({ data });

  for (const data of ["new", "newer"]) {
    restore();
    room.send(data);
    // This names the lost item, and must not skip its replacement.
    await consumer.commit(2);
    const fresh = room.consume("worker");
    for (const loop of [items, fresh[Symbol.asyncIterator]()]) expect((await loop.next()).value).toMatchObject({ data, offset: 2 });
    fresh.close();
    await expect.poll(() => stored(room)).toEqual(["kept", data]);
    await expect.poll(() => ann.grantedRooms.getSnapshot().rooms).toMatchObject([{ last: { data } }]);
  }
  expect(onRestore.mock.calls).toEqual([[{ from: 2 }], [{ from: 2 }]]);
});

it("views continue after a restore, and lose their value with the room", async () => {
  await deploy("poll");
  const name = `poll:${newRoom()}`;
  const ann = await connect("ann", 1);
  const bob = await connect("bob", 2);
  ann.room(name).subscribe(() => {});
  const views = [ann, bob].map((client) => client.room(name).watch("result"));
  for (const view of views) view.subscribe(() => {});
  const bothShow = (value: unknown) => expect.poll(() => views.map((view) => view.getSnapshot().value)).toEqual([value, value]);
  await ann.room(name).ask({ type: "vote", choice: "soup" });
  const restore = save(name);
  for (let round = 0; round < 2; round++) {
    await bob.room(name).ask({ type: "vote", choice: "soup" });
    await bothShow({ soup: 2 });
    restore();
    await bothShow({ soup: 1 });
  }
  await ann.deleteRoom(name);
  await bothShow(undefined);
  await ann.createRoom(name);
  await bothShow({});
  await expect.poll(() => ann.room(name).getSnapshot().status).toBe("live");
});
