/** A program against `@roomkeeper/backend` of 0.7: a site opens conversations, keeps blocks, signs tokens, receives a webhook and a check, and pushes. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { createECDH, createHmac, randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type * as Package from "@roomkeeper/backend";
import type * as Pushes from "@roomkeeper/backend/push";

export interface Setting {
  /** The package that the site uses. */
  readonly writer: typeof Package & typeof Pushes;
  /** The package of the site's next version, which must find the same conversations, blocks and devices. */
  readonly reader: typeof Package & typeof Pushes;
  readonly url: string;
  /** Makes the names of rooms and users unique. */
  readonly key: string;
}

/** The node has it as the key `main`. */
export const SECRET = "not a secret: the key of the releases' test data";

export async function run({ writer, reader, url, key }: Setting): Promise<void> {
  const open = ({ Backend, SigningKey }: typeof Package) =>
    new Backend({ url, user: `backend-${key}`, key: new SigningKey(SECRET, { secret: true, kid: "main" }), timeoutMs: 120_000 });
  const [site, next] = [open(writer), open(reader)];
  const prefix = `dm-${key}:`;
  const room = await site.direct("ann@example.com", "auth0|42", { prefix, meta: { title: "Lesson" } });
  ok(room.startsWith(prefix));
  equal(await next.direct("auth0|42", "ann@example.com", { prefix }), room);

  await useGroup(writer, site, `class-${key}`);
  await block(site, next, url, key);
  await leave(site, key);
  await push({ writer, reader, url, key }, site, next);
  signToken(writer, url);
  await receive(writer);
}

async function block(site: Package.Backend, next: Package.Backend, url: string, key: string): Promise<void> {
  const [ann, bob] = [`ann-${key}`, `bob-${key}`];
  const room = await site.direct(ann, bob);
  // A block may take a moment to reach the conversation.
  async function bobGets(status: number): Promise<void> {
    const headers = { authorization: `Bearer ${site.token(bob)}` };
    const write = async () => {
      const body = JSON.stringify({ messages: [{ id: randomUUID(), data: "hello" }] });
      return (await fetch(`${url}/v1/rooms/${room}/messages?route=proxy`, { method: "POST", headers, body })).status;
    };
    const deadline = Date.now() + 60_000;
    while ((await write()) !== status && Date.now() < deadline) await new Promise((resolve) => setTimeout(resolve, 50));
    equal(await write(), status);
  }
  await bobGets(200);
  await site.block(ann, bob);
  deepEqual([await site.blocked(ann), await next.blocked(ann)], [[bob], [bob]]);
  await bobGets(403);
  await next.unblock(ann, bob);
  deepEqual(await site.blocked(ann), []);
  await bobGets(200);
}

async function leave(site: Package.Backend, key: string): Promise<void> {
  const [cy, dan] = [`cy-${key}`, `dan-${key}`];
  const answer = await site.answer(cy, { type: "create", title: "Lunch", users: [dan] }, { mayContact: () => true });
  ok("room" in answer && answer.room, JSON.stringify(answer));
  await site.leave(answer.room, cy);
  const members: [string, boolean][] = [];
  for await (const { user, actions } of site.grants(answer.room)) members.push([user, actions.includes("manage")]);
  deepEqual(members, [[dan, true]]);
}

/** The site registers a browser, and its next version pushes to it. */
async function push({ writer, reader, key }: Setting, site: Package.Backend, next: Package.Backend): Promise<void> {
  const service = createServer((_, response) => response.writeHead(201).end()).listen(0, "127.0.0.1");
  await once(service, "listening");
  const origin = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
  const options = { webPush: { contact: "mailto:site@example.com", services: [origin] }, render: () => ({ title: "Site", body: "News" }) };
  const user = `eve-${key}`;
  const keys = { p256dh: createECDH("prime256v1").generateKeys("base64url"), auth: randomBytes(16).toString("base64url") };
  const before = await writer.Push.start({ backend: site, ...options });
  const publicKey = await before.publicKey();
  await before.register(user, { provider: "webPush", address: `${origin}/phone`, keys });
  await before.close();

  const room = `news-${key}`;
  const { life } = await site.create(room, { members: [user] });
  const { id, offset } = await site.publish(room, "hello");
  const messages = [{ id, offset, from: `backend-${key}`, time: Date.now(), data: "hello" }];
  const data = { room, life, tag: "news", messages, users: [{ user, reason: "message", offset, unread: 1, mentions: 0 }] };
  const secret = new reader.WebhookSecret(`whsec_${Buffer.from(SECRET).toString("base64")}`);
  const pushed = once(service, "request");
  const after = await reader.Push.start({ backend: next, ...options });
  try {
    await after.enqueue(await secret.verify(signed({ type: "room.unread", timestamp: new Date().toISOString(), data })));
    const [request] = await pushed;
    equal(request.url, "/phone");
    ok(request.headers.authorization.includes(publicKey));
  } finally {
    await after.close();
    service.close();
  }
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
