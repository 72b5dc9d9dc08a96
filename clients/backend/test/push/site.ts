/** A backend with pushes on a real node. Tests write the webhook's events themselves, so that none waits for its delay. */
import { execFile } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { beforeAll, expect, onTestFinished } from "vitest";

import { SECRET, startTokenNode } from "../../../typescript/test/support/tokens.js";
import { Backend, type PublishOptions, type RoomUnread, SigningKey } from "../../src/index.js";
import { Push, type PushOptions } from "../../src/push/index.js";

export const key = new SigningKey(SECRET, { secret: true });
export const node = { url: "", log: "" };

/** Starts one node for all tests of a file. */
export function useNode(): void {
  beforeAll(async () => {
    // An erasure first waits this long.
    const { url, log, stop } = await startTokenNode(1, { ROOMKEEPER_GATEWAY_HOLD: "3s" });
    Object.assign(node, { url, log });
    return stop;
  });
}

/** Runs a command as an administrator. */
export async function operate(...args: string[]): Promise<void> {
  const token = key.sign("olga", {}, { role: "admin" });
  await promisify(execFile)(process.env["ROOMKEEPER_BIN"]!, [...args, "--token", token], { env: { ROOMKEEPER_URL: node.url } });
}

/** Adds a webhook that notifies after a second, until the test ends. */
export async function addNotifyingWebhook(rooms: string, url: string, secret: string): Promise<void> {
  const admin = new URL("/v1/webhooks/test", node.url);
  admin.port = String(Number(admin.port) + 2);
  const headers = { Authorization: `Bearer ${key.sign("olga", {}, { role: "admin" })}`, "Roomkeeper-Admin": "1" };
  const body = JSON.stringify({ rooms: [rooms], url, secret, notify: { delay_ms: 1000 } });
  expect((await fetch(admin, { method: "PUT", headers, body })).status).toBe(204);
  onTestFinished(() => operate("webhook", "remove", "test"));
}

export const signIn = (user: string): Backend => new Backend({ url: node.url, user, key });
export const tagOf = (room: string): string => createHash("sha256").update(room).digest("hex").slice(0, 16);

/** Each site has its own backend user, and so its own queue. Tests choose distinct names for their users. */
export async function startSite(options: Partial<PushOptions>) {
  const name = `site-${randomUUID()}`;
  const backend = signIn(name);
  const errors: string[] = [];

  async function startProcess(more: Partial<PushOptions> = {}): Promise<Push> {
    const push = await Push.start({
      backend,
      render: ({ message }) => ({ title: message.from, body: String(message.data ?? "New message") }),
      onError: ({ message }) => errors.push(message),
      ...options,
      ...more,
    });
    onTestFinished(() => push.close());
    return push;
  }

  async function createRoom(...members: string[]): Promise<string> {
    const room = `chat:${randomUUID()}`;
    await backend.create(room, { members: ["ann", ...members], meta: { title: "Lunch" } });
    return room;
  }

  /** Ann writes. Returns the event that names `users`. */
  async function say(room: string, text: string, users: string[], fields: PublishOptions = {}) {
    const { id, offset } = await signIn("ann").publish(room, text, fields);
    const { life } = await backend.request<{ life: string }>("GET", `/v1/rooms/${room}`);
    const data: RoomUnread = {
      room,
      life,
      tag: tagOf(room),
      messages: [{ id, offset, from: "ann", time: Date.now(), data: text }],
      users: users.map((user) => ({ user, offset, reason: "message", unread: 1 })),
    };
    return { type: "room.unread" as const, timestamp: "", data, id, offset };
  }

  const listQueue = () =>
    backend.request<{ rooms: { room: string; next: number; unread: number }[] }>(
      "GET",
      `/v1/rooms?prefix=~${name}:push-queue&consumer=push`,
    );

  /** Waits until the queue has no task left. */
  async function drained(): Promise<void> {
    // A task can move between two rooms during one listing.
    const isEmpty = async (): Promise<boolean> => {
      const listings = [await listQueue(), await listQueue()];
      const ends = listings.map(({ rooms }) => rooms.map(({ next }) => next).join());
      return ends[0] === ends[1] && listings.every(({ rooms }) => rooms.every(({ unread }) => unread === 0));
    };
    await expect.poll(isEmpty, { interval: 250, timeout: 240_000 }).toBe(true);
  }

  return { name, backend, errors, push: await startProcess(), startProcess, createRoom, say, drained };
}

/** The addresses in a user's own room. */
export async function addressesOf(user: string): Promise<string[]> {
  const { items } = await signIn(user).request<{ items: { data: { device: { address: string } }[] }[] }>(
    "GET",
    `/v1/rooms/~${user}:devices/messages?last=1`,
  );
  return items[0]!.data.map(({ device }) => device.address);
}
