/** What scenarios.json does not cover, over HTTP to a real node. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type Client, createClient } from "../../src/index.js";
import { newRoom, stored, until } from "../support/data.js";
import { startTokenNode, token } from "../support/tokens.js";

let node: Awaited<ReturnType<typeof startTokenNode>>;
beforeAll(async () => {
  node = await startTokenNode();
});
afterAll(() => node.stop());

describe.each(["sse", "poll"] as const)("over %s", (transport) => {
  function connect(signed: string): Client {
    const client = createClient({ url: node.url, transports: [transport], token: () => signed });
    onTestFinished(() => client.close());
    return client;
  }

  it("messages, presence and consumers work", async () => {
    const [name, ann, bob] = [newRoom(), connect(token("ann")), connect(token("bob"))];
    const room = ann.room(name);
    for (const source of [room, room.presence, bob.room(name)]) source.subscribe(() => {});
    for (const member of [room, bob.room(name)]) member.enter();
    const present = () => room.presence.getSnapshot().members.map(({ user }) => user);
    await expect.poll(present).toContain("bob");
    // More than one poll returns, and more than one send carries.
    const texts = ["one\n\nevent: close\r\n", ...Array.from({ length: 20 }, (_, n) => `${n}${"ä".repeat(30_000)}`)];
    for (const text of texts) bob.room(name).send(text);
    await expect.poll(() => stored(room)).toEqual(texts);
    const consumed: number[] = [];
    for await (const { offset } of room.consume("worker")) if (consumed.push(offset) === texts.length) break;
    expect(consumed).toEqual(texts.map((_, n) => n + 1));
    await bob.close();
    await expect.poll(present).toEqual(["ann"]);
  });

  it("an invalid hello is final", async () => {
    const client = createClient({ url: node.url, transports: [transport], token: () => token("ann"), device: "x".repeat(1_000) });
    onTestFinished(() => client.close());
    await until(client, "failed");
    expect(client.connection.getSnapshot().error?.code).toBe("bad_request");
  });

  it("a wrong token is unauthorized", async () => {
    const { connection } = connect(token("ann", 60, "another secret"));
    await expect.poll(() => connection.getSnapshot().error?.code).toBe("unauthorized");
  });
});
