/**
 * Stores one person's conversations, blocks, pin, archive mark and push device with a release's packages, and prints their names.
 *
 *     node messenger.ts URL BACKEND_USER TOKEN_KEY KEY [FOLDER]
 *
 * With FOLDER, the person's device then keeps its copy of all that there.
 */
import { createECDH, randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Backend, SigningKey } from "@roomkeeper/backend";
import { Push } from "@roomkeeper/backend/push";
import { type ClientOptions, createClient } from "@roomkeeper/client";
import { messengerOf } from "@roomkeeper/client/messenger";
import { fileStorage } from "@roomkeeper/client/node";

/** Nothing is pushed, so nothing needs to listen here. */
const PUSH_SERVICE = "http://127.0.28.1:28100";

const [url, site, secret, key, folder] = process.argv.slice(2) as [string, string, string, string, string?];
const [user, foe, friend] = ["ada", "ben", "cy"].map((name) => `${name}-${key}`) as [string, string, string];
const backend = new Backend({ url, user: site, key: new SigningKey(secret, { secret: true, kid: "main" }), timeoutMs: 120_000 });
const connect = (user: string, options?: Pick<ClientOptions, "storage">) =>
  createClient({ url, user, token: () => backend.token(user, ["dm:*", "group:*"]), ...options });

async function say(user: string, rooms: string[]): Promise<void> {
  const client = connect(user);
  await Promise.all(rooms.map((room) => client.room(room).ask(`of ${user}`)));
  await client.close();
}

async function organize(pinned: string, archived: string): Promise<void> {
  const client = connect(user);
  const messenger = messengerOf(client);
  messenger.subscribe(() => {});
  const isReady = ({ status, canOrganize, lines } = messenger.getSnapshot()) => status === "live" && canOrganize && lines.length >= 2;
  while (!isReady()) await sleep(20);
  messenger.pin(pinned, true);
  messenger.archive(archived, true);
  await client.outbox.drained();
  await client.close();
}

async function registerDevice(): Promise<void> {
  const push = await Push.start({
    backend,
    webPush: { contact: "mailto:site@example.com", services: [PUSH_SERVICE] },
    render: () => undefined,
  });
  await push.publicKey();
  const keys = { p256dh: createECDH("prime256v1").generateKeys("base64url"), auth: randomBytes(16).toString("base64url") };
  await push.register(user, { provider: "webPush", address: `${PUSH_SERVICE}/${user}`, keys });
  await push.close();
}

async function fillDevice(folder: string): Promise<void> {
  const client = connect(user, { storage: fileStorage(folder) });
  const messenger = messengerOf(client);
  messenger.subscribe(() => {});
  const isFilled = ({ status, blocked, lines } = messenger.getSnapshot()) =>
    status === "live" && blocked.has(foe) && lines.some((line) => line.isPinned) && lines.some((line) => line.folder === "archive");
  while (!isFilled()) await sleep(20);
  await client.close();
}

const blockedPair = await backend.direct(user, foe);
const openPair = await backend.direct(friend, user);
const group = `group:${key}`;
await backend.create(group, { members: [user, foe, friend], meta: { title: "Lunch" } });
await say(foe, [blockedPair, group]);
await say(friend, [openPair, group]);
await organize(openPair, group);
await registerDevice();
for (const other of [foe, friend, "stranger"]) await backend.block(user, other);
await backend.unblock(user, friend);
if (folder) await fillDevice(folder);

const blocked = await backend.blocked(user);
console.log(JSON.stringify({ user, foe, friend, blocked, blocked_pair: blockedPair, open_pair: openPair, group }));
