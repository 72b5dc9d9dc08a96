/** A program against `@roomkeeper/backend` of 32edbe5: a site opens conversations, signs tokens, and receives a webhook and a check. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { createHmac, randomUUID } from "node:crypto";
import type * as Package from "@roomkeeper/backend";

export interface Setting {
  /** The package that the site uses. */
  readonly writer: typeof Package;
  /** The package of the site's next version, which must find the same conversations. */
  readonly reader: typeof Package;
  readonly url: string;
  /** Makes the names of rooms and users unique. */
  readonly key: string;
}

const SECRET = "not a secret: the key of a release's program";

export async function run({ writer, reader, url, key }: Setting): Promise<void> {
  const user = `backend-${key}`;
  const site = new writer.Backend({ url, user, timeoutMs: 120_000 });
  const prefix = `dm-${key}:`;
  const room = await site.direct("ann@example.com", "auth0|42", { prefix, meta: { title: "Lesson" } });
  ok(room.startsWith(prefix));
  equal(await new reader.Backend({ url: [url], user, timeoutMs: 120_000 }).direct("auth0|42", "ann@example.com", { prefix }), room);

  await useGroup(writer, site, `class-${key}`);
  signToken(writer, url);
  await receive(writer);
}

async function useGroup({ RefusedError }: typeof Package, site: Package.Backend, room: string): Promise<void> {
  for (const existed of [undefined, true]) {
    const created: Package.Created = await site.create(room, { members: ["ann", { user: "bob" }], meta: { title: "Algebra" }, ifMissing: true });
    equal(created.existed, existed);
  }
  const id = randomUUID();
  const published = await site.publish(room, { text: "Welcome" }, { id, mentions: { users: ["bob"] } });
  equal(published.id, id);
  deepEqual(await site.publish(room, { text: "Welcome" }, { id, mentions: { users: ["bob"] } }), published);

  await site.grant(room, "cy", { actions: ["history"], since: "now", unread: false });
  await site.revoke(room, "ann");
  const grants: Package.Grant[] = [];
  for await (const grant of site.grants(room)) grants.push(grant);
  deepEqual(grants.find(({ user }) => user === "cy")?.actions, ["history"]);
  ok(!grants.some(({ user }) => user === "ann"));
  const rooms: string[] = [];
  for await (const listed of site.rooms(room)) rooms.push(listed.room);
  deepEqual(rooms, [room]);

  const path = `/v1/rooms/${room}/messages?from=${published.offset}&limit=1`;
  const { items } = await site.request<{ items: Package.Item[] }>("GET", path);
  deepEqual(items[0]?.data, { text: "Welcome" });
  await site.delete(room);
  await rejects(site.request("GET", path), (error) => error instanceof RefusedError && error.code === "not_found");
}

function signToken({ Backend, SigningKey }: typeof Package, url: string): void {
  const key = new SigningKey(SECRET, { secret: true, kid: "main" });
  const tokens = [new Backend({ url, user: "site", key }).token("ann", ["news:*"]), key.sign("ann", { "news:*": ["history"] }, { ttlSeconds: 600 })];
  for (const token of tokens) {
    const [header, claims, signature] = token.split(".");
    equal(signature, createHmac("sha256", SECRET).update(`${header}.${claims}`).digest("base64url"));
    const { sub, scopes } = JSON.parse(Buffer.from(claims!, "base64url").toString());
    equal(sub, "ann");
    ok(scopes.some(({ rooms }: { rooms: string }) => rooms === "news:*"));
  }
}

function signed(content: object, key = SECRET): Request {
  const body = JSON.stringify(content);
  const time = String(Math.floor(Date.now() / 1000));
  const signature = createHmac("sha256", key).update(`one.${time}.${body}`).digest("base64");
  const headers = { "webhook-id": "one", "webhook-timestamp": time, "webhook-signature": `v1,${signature}` };
  return new Request("http://127.0.0.1/hook", { method: "POST", headers, body });
}

async function receive({ answerCheck, notificationsOf, WebhookError, WebhookSecret }: typeof Package): Promise<void> {
  const secret = new WebhookSecret(`whsec_${Buffer.from(SECRET).toString("base64")}`);
  const message = { id: randomUUID(), offset: 3, from: "ann", time: 1, data: "hello" };
  const users = [{ user: "bob", reason: "message", offset: 3, unread: 1 }];
  const event = { type: "room.unread", timestamp: "2027-01-01T00:00:00Z", data: { room: "a", life: "0-0-0", tag: "a", messages: [message], users } };
  const notifications = notificationsOf(await secret.verify(signed(event)));
  deepEqual(notifications.map(({ user, message }) => [user, message.data]), [["bob", "hello"]]);
  await rejects(secret.verify(signed(event, "another key")), WebhookError);

  const check = await secret.verifyCheck(signed({ room: "a", from: "ann", messages: [message, message] }));
  deepEqual(answerCheck(check, [null, "Not twice."]), { results: [{ ok: true }, { refuse: "Not twice." }] });
}
