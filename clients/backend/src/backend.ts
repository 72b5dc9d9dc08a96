import { v7 as uuid } from "uuid";

import { actionsUnderBlock, readBlocks, writeBlock } from "./blocks.js";
import { findSubstitute } from "./bursts.js";
import { fetchSecret, hashPair } from "./direct.js";
import { beginErasure, erasureOf, waitForErasure } from "./erasures.js";
import { isRefusal } from "./errors.js";
import { notificationsOf } from "./hooks.js";
import { checkDelay, checkUser } from "./input.js";
import { type Caller, Nodes, pathOfRoom } from "./nodes.js";
import { answerRequest } from "./requests.js";
import { appointSuccessor, type Eligibility } from "./successors.js";
import { ALL_ACTIONS, MEMBER_ACTIONS, SigningKey } from "./tokens.js";
import type {
  Action,
  Answer,
  Created,
  Grant,
  GrantOptions,
  ListedRoom,
  Meta,
  Method,
  NewRoom,
  Notification,
  Policy,
  PublishOptions,
  WebhookEvent,
} from "./types.js";

const PARALLEL_READS_MAX = 16;
/** The default of `roomkeeper webhook add --delay`. */
const NOTIFY_DELAY_MS = 10_000;

export interface BackendOptions {
  /** Nodes or balancers, as a list or separated by commas. */
  url: string | readonly string[];
  /** The backend's own user id, which no person may have. Keep it: the names of direct conversations depend on it. */
  user: string;
  /** Signs the users' tokens and the backend's own. A cluster without tokens needs none. */
  key?: SigningKey | undefined;
  /** Returns the backend's own token, instead of one from `key` that allows everything in every room. Called for each attempt. */
  token?: () => string | Promise<string>;
  /** The content of `ca.crt`, if the cluster has its own authority. */
  ca?: string | Buffer | undefined;
  /** For all attempts of one request. The default is 30 s. */
  timeoutMs?: number;
}

const internals = new WeakMap<Backend, { nodes: Nodes; user: string }>();

/** For the package's other entry points. */
export function internalsOf(backend: Backend): { nodes: Nodes; user: string } {
  const found = internals.get(backend);
  if (!found) throw new TypeError("backend: expected a Backend");
  return found;
}

/** Calls the cluster over HTTP. It needs neither connecting nor closing. A call that fails throws a `RoomkeeperError`. */
export class Backend {
  readonly #user: string;
  readonly #key: SigningKey | undefined;
  readonly #nodes: Nodes;
  readonly #transport: { ca: BackendOptions["ca"]; timeoutMs: number };

  constructor({ url, user, key, token, ca, timeoutMs = 30_000 }: BackendOptions) {
    checkUser(user);
    if (key !== undefined && !(key instanceof SigningKey))
      throw new TypeError('key: expected a key such as SigningKey.fromFile("token.key")');
    if (ca !== undefined && !ca.includes("-----BEGIN CERTIFICATE")) throw new TypeError("ca: expected the content of ca.crt");
    async function tokenOf(caller: Caller | undefined): Promise<string | undefined> {
      if (!caller) return token ? token() : key?.sign(user, { "*": ALL_ACTIONS }, { ttlSeconds: 600 });
      if (token && !key) throw new TypeError("key: the backend needs one to act for a user");
      return key?.sign(caller.user, caller.room ? { [caller.room]: MEMBER_ACTIONS } : {}, { ttlSeconds: 600 });
    }
    async function identify(caller: Caller | undefined): Promise<Record<string, string>> {
      const bearer = await tokenOf(caller);
      if (bearer) return { Authorization: `Bearer ${bearer.trim()}` };
      // Node.js writes headers as Latin-1, and nodes read them as UTF-8.
      return { "Roomkeeper-User": Buffer.from(caller?.user ?? user).toString("latin1") };
    }
    this.#user = user;
    this.#key = key;
    this.#transport = { ca, timeoutMs };
    this.#nodes = new Nodes({ url, ca, timeoutMs, identify });
    internals.set(this, { nodes: this.#nodes, user });
  }

  /** Signs a member's token for an hour. Of the private channels that match `rooms`, it opens those where the user has a grant. */
  token(user: string, rooms: readonly string[] = ["dm:*"]): string {
    if (user === this.#user) throw new TypeError(`user: "${user}" is the backend's own id, which no person may have`);
    return this.#signer.sign(user, Object.fromEntries(rooms.map((pattern) => [pattern, MEMBER_ACTIONS])));
  }

  /**
   * Opens the private conversation of two users, and returns its room, whose name does not depend on their order.
   * If `user` has left it, they become a member again. `meta` applies only to a new room. With `key`, blocks apply.
   */
  async direct(user: string, other: string, { prefix = "dm:", meta }: { prefix?: string; meta?: Meta } = {}): Promise<string> {
    checkUser(user);
    checkUser(other);
    const room = prefix + hashPair(await fetchSecret(this.#nodes, this.#user), user, other);
    const isOwn = user === other;
    const grantOf = async (member: string, partner: string) => ({
      user: member,
      actions: actionsUnderBlock(MEMBER_ACTIONS, await this.#hasBlocked(partner, member)),
    });
    const [opener, partner] = await Promise.all([grantOf(user, other), grantOf(other, user)]);
    const description = { direct: true, ...(!isOwn && { opener: user }), ...meta };
    const members = isOwn ? [opener] : [opener, partner];
    const { existed } = await this.create(room, { members, meta: description, receipts: true, ifMissing: true });
    if (existed) {
      await this.#reopen(room, user);
      if (await this.#isMember(room, user)) return room;
      await this.grant(room, user, { actions: opener.actions });
    }
    // A concurrent block has not seen the new grants.
    for await (const grant of this.grants(room)) {
      if (grant.user === user) await this.#applyBlock(room, grant, other);
      else if (grant.user === other) await this.#applyBlock(room, grant, user);
    }
    return room;
  }

  /** Answers a request of `@roomkeeper/client/messenger` or the components. `user` must come from your own sign-in. */
  async answer(user: string, request: unknown, policy: Policy = {}): Promise<Answer> {
    checkUser(user);
    return answerRequest(this, this.#nodes, user, request, policy);
  }

  /** Hides `other` from `user`, and keeps `other` from writing in their direct conversations. If it fails, repeat it. */
  block(user: string, other: string): Promise<void> {
    return this.#setBlock(user, other, true);
  }

  /** Undoes `block`, but neither a block by `other` nor what a moderator has done. If it fails, repeat it. */
  unblock(user: string, other: string): Promise<void> {
    return this.#setBlock(user, other, false);
  }

  /** The users whom `user` has blocked, the oldest block first. */
  async blocked(user: string): Promise<string[]> {
    return (await readBlocks(this.#nodes, user)).users;
  }

  /**
   * Like the function `notificationsOf`, but another message of the burst replaces a blocked sender's, if there is one. That needs `key`.
   * @param delayMs the webhook's `--delay`
   */
  async notificationsOf<Data>(
    event: WebhookEvent<Data>,
    { delayMs = NOTIFY_DELAY_MS }: { delayMs?: number | undefined } = {},
  ): Promise<Notification<Data>[]> {
    checkDelay(delayMs);
    const applyBlocks = async (notification: Notification<Data>) => {
      const blocked = this.#key ? await this.blocked(notification.user) : [];
      return blocked.includes(notification.message.from) ? findSubstitute(this.#nodes, notification, blocked, delayMs) : notification;
    };
    const all = notificationsOf(event);
    const wanted: Notification<Data>[] = [];
    for (let start = 0; start < all.length; start += PARALLEL_READS_MAX) {
      const batch = await Promise.all(all.slice(start, start + PARALLEL_READS_MAX).map(applyBlocks));
      wanted.push(...batch.filter((notification) => notification !== undefined));
    }
    return wanted;
  }

  /** Removes a member. The last manager gets a successor, and if they are also the last member, the room is deleted. */
  async leave(room: string, user: string): Promise<void> {
    await this.#handOver(room, user, () => this.revoke(room, user));
  }

  /**
   * Hands a user's groups over, marks their direct conversations, and begins their erasure, which the cluster then completes.
   * Disable the account first. If it fails, repeat it. It waits up to `timeoutMs` for an earlier erasure of the user.
   * @param adminUrl the admin port of one or more nodes
   */
  async erase(user: string, { adminUrl }: { adminUrl: BackendOptions["url"] }): Promise<void> {
    const token = () => this.#signer.sign(this.#user, {}, { role: "admin", ttlSeconds: 600 });
    const identify = async () => ({ Authorization: `Bearer ${token()}`, "Roomkeeper-Admin": "1" });
    const admin = new Nodes({ ...this.#transport, url: adminUrl, isAdmin: true, identify });
    // A wrong address must fail before anything has changed.
    await admin.call({ method: "GET", path: "/v1/upgrade" });
    await waitForErasure(admin, user, this.#transport.timeoutMs);
    const isEligible = async (member: string) => (await erasureOf(admin, member)) !== "running";
    for (const { room, actions } of await this.#roomsToErase(user, admin)) {
      const meta = await this.#metaOf(room);
      // The user stays a member, because only the rooms where the erasure removes something learn of it.
      const resign = () => this.grant(room, user, { actions: ["subscribe"] });
      if (meta["direct"] === true) await this.#describe(room, { ...meta, opener: undefined, erased: user });
      else if (actions?.includes("manage")) await this.#handOver(room, user, resign, isEligible);
    }
    await beginErasure(admin, user);
  }

  /** Creates a room with its description and members in one step, or throws `already_exists`. */
  async create(room: string, { members, meta, receipts, options, ifMissing = false, ...unknown }: NewRoom = {}): Promise<Created> {
    refuseUnknown(unknown);
    const grants = members?.map((member) => (typeof member === "string" ? { user: member } : member));
    const body = { members: grants, meta, receipts, options, if_missing: ifMissing };
    return this.request("PUT", pathOfRoom(room), body, { isIdempotent: ifMissing });
  }

  /** Deletes a room with its messages, files and grants. */
  async delete(room: string): Promise<void> {
    await this.request("DELETE", pathOfRoom(room));
  }

  /** Lists rooms by name, and requests pages as you go. */
  rooms(prefix = ""): AsyncGenerator<ListedRoom> {
    return this.#list("/v1/rooms", "rooms", { prefix });
  }

  /** Adds a member, or replaces their actions. */
  async grant(room: string, user: string, { actions, since, unread, ...unknown }: GrantOptions = {}): Promise<void> {
    refuseUnknown(unknown);
    await this.request("POST", `${pathOfRoom(room)}/grant`, { user, actions, since, unread });
  }

  /** Removes a member. */
  async revoke(room: string, user: string): Promise<void> {
    // Without a user, the node would revoke the backend's own grant, and report success.
    checkUser(user);
    await this.request("POST", `${pathOfRoom(room)}/revoke`, { user });
  }

  /** Lists a room's members by name, and requests pages as you go. */
  grants(room: string): AsyncGenerator<Grant> {
    return this.#list(`${pathOfRoom(room)}/grants`, "grants", {});
  }

  /** Stores a JSON value or bytes, as a message from the backend's user. The first attempt creates a missing room. */
  async publish(room: string, data: unknown, options: PublishOptions = {}): Promise<{ id: string; offset: number }> {
    const { id = uuid(), ref, thread, mentions, unread, ...unknown } = options;
    refuseUnknown(unknown);
    const content = data instanceof Uint8Array ? { data_b64: Buffer.from(data).toString("base64") } : { data };
    const roomPath = pathOfRoom(room);
    const { offsets } = await this.#nodes.call<{ offsets: [number] }>({
      method: "POST",
      path: `${roomPath}/messages`,
      body: { messages: [{ id, ref, thread, mentions, unread, ...content }] },
      isIdempotent: true,
      message: { id, roomPath },
    });
    return { id, offset: offsets[0] };
  }

  /** Calls any route of the protocol that answers in JSON. After a lost reply, it repeats only a `GET` or what `isIdempotent`. */
  async request<Reply = unknown>(method: Method, path: string, body?: object, { isIdempotent = false } = {}): Promise<Reply> {
    if (!path.startsWith("/v1/")) throw new TypeError(`path: expected one that starts with /v1/, got "${path}"`);
    return this.#nodes.call({ method, path, body, isIdempotent });
  }

  get #signer(): SigningKey {
    if (!this.#key) throw new TypeError("key: the backend needs one to sign tokens");
    return this.#key;
  }

  /** Runs `resign`, which the room refuses to its last manager. They get a successor first, or the room is deleted if there is none. */
  async #handOver(room: string, user: string, resign: () => Promise<void>, isEligible?: Eligibility): Promise<void> {
    try {
      return await resign();
    } catch (error) {
      if (!isRefusal(error, "conflict")) throw error;
    }
    const others: Grant[] = [];
    for await (const grant of this.grants(room)) if (grant.user !== user) others.push(grant);
    if (await appointSuccessor(this, room, others, isEligible)) await resign();
    else await this.delete(room);
  }

  #roomsOf(user: string): AsyncGenerator<ListedRoom> {
    return this.#list("/v1/rooms", "rooms", { granted: "true", limit: "1000" }, { as: { user, room: "*" } });
  }

  /** An earlier `erase` may have revoked the token that lists the rooms. It did so only after it had handed them over. */
  async #roomsToErase(user: string, admin: Nodes): Promise<ListedRoom[]> {
    const rooms: ListedRoom[] = [];
    try {
      for await (const room of this.#roomsOf(user)) rooms.push(room);
    } catch (error) {
      if (!isRefusal(error, "unauthorized") || (await erasureOf(admin, user)) === "none") throw error;
    }
    return rooms;
  }

  /** A backend without a key can neither write nor read blocks. */
  async #hasBlocked(user: string, other: string): Promise<boolean> {
    return this.#key !== undefined && (await this.blocked(user)).includes(other);
  }

  async #setBlock(user: string, other: string, isBlocked: boolean): Promise<void> {
    checkUser(other);
    if (!this.#key) throw new TypeError("key: the backend needs one to keep blocks");
    if (user === other) throw new TypeError("other: users cannot block themselves");
    await writeBlock(this.#nodes, user, other, isBlocked);
    const pair = hashPair(await fetchSecret(this.#nodes, this.#user), user, other);
    for await (const { room, actions = [] } of this.#roomsOf(other)) {
      if (room.endsWith(pair)) await this.#applyBlock(room, { user: other, actions }, user);
    }
  }

  /** Makes a grant follow the partner's list. It reads the list again after a change, because another call may have crossed it. */
  async #applyBlock(room: string, grant: { user: string; actions: readonly Action[] }, partner: string): Promise<void> {
    if (!this.#key) return;
    const { user } = grant;
    const actions = actionsUnderBlock(grant.actions, await this.#hasBlocked(partner, user));
    if (actions === grant.actions) return;
    await this.grant(room, user, { actions });
    await this.#applyBlock(room, { user, actions }, partner);
  }

  /** Shows a direct conversation to a user who did not open it first, or whose name was erased and is in use again. */
  async #reopen(room: string, user: string): Promise<void> {
    // A token with only `create` and `manage` may open conversations, but not read them.
    const meta = await this.#metaOf(room).catch((error: unknown): Meta => {
      if (isRefusal(error, "forbidden")) return {};
      throw error;
    });
    const { opener = user, erased } = meta;
    if (opener !== user || erased === user) await this.#describe(room, { ...meta, opener: undefined, erased: undefined });
  }

  async #metaOf(room: string): Promise<Meta> {
    return (await this.request<{ meta?: Meta }>("GET", pathOfRoom(room))).meta ?? {};
  }

  async #describe(room: string, meta: object): Promise<void> {
    await this.request("POST", `${pathOfRoom(room)}/describe`, { meta }, { isIdempotent: true });
  }

  async #isMember(room: string, user: string): Promise<boolean> {
    for await (const grant of this.grants(room)) if (grant.user === user) return true;
    return false;
  }

  async *#list<Row>(path: string, field: string, query: Record<string, string>, caller: { as?: Caller } = {}): AsyncGenerator<Row> {
    for (const search = new URLSearchParams(query); ;) {
      const page = await this.#nodes.call<Record<string, Row[]> & { next?: string }>({
        method: "GET",
        path: `${path}?${search}`,
        ...caller,
      });
      yield* page[field] ?? [];
      if (page.next === undefined) return;
      search.set("after", page.next);
    }
  }
}

/** In plain JavaScript, a misspelt `members` would otherwise create an open room. */
function refuseUnknown(options: object): void {
  const [name] = Object.keys(options);
  if (name !== undefined) throw new TypeError(`${name}: there is no such option`);
}
