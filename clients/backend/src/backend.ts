import { v7 as uuid } from "uuid";

import { fetchSecret, hashPair } from "./direct.js";
import { checkUser } from "./input.js";
import { type Caller, Nodes, pathOfRoom } from "./nodes.js";
import { ALL_ACTIONS, MEMBER_ACTIONS, SigningKey } from "./tokens.js";
import type { Created, Grant, GrantOptions, ListedRoom, Meta, Method, NewRoom, PublishOptions } from "./types.js";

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
    this.#nodes = new Nodes({ url, ca, timeoutMs, identify });
    internals.set(this, { nodes: this.#nodes, user });
  }

  /** Signs a member's token for an hour. Of the private channels that match `rooms`, it opens those where the user has a grant. */
  token(user: string, rooms: readonly string[] = ["dm:*"]): string {
    if (!this.#key) throw new TypeError("key: the backend needs one to sign tokens");
    if (user === this.#user) throw new TypeError(`user: "${user}" is the backend's own id, which no person may have`);
    return this.#key.sign(user, Object.fromEntries(rooms.map((pattern) => [pattern, MEMBER_ACTIONS])));
  }

  /**
   * Opens the private conversation of two users, and returns its room, whose name does not depend on their order.
   * If `user` has left it, they become a member again. `meta` applies only to a new room.
   */
  async direct(user: string, other: string, { prefix = "dm:", meta }: { prefix?: string; meta?: Meta } = {}): Promise<string> {
    checkUser(user);
    checkUser(other);
    const room = prefix + hashPair(await fetchSecret(this.#nodes, this.#user), user, other);
    const members = [...new Set([user, other])];
    const { existed } = await this.create(room, { members, meta: { direct: true, ...meta }, receipts: true, ifMissing: true });
    if (existed && !(await this.#isMember(room, user))) await this.grant(room, user);
    return room;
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

  async #isMember(room: string, user: string): Promise<boolean> {
    for await (const grant of this.grants(room)) if (grant.user === user) return true;
    return false;
  }

  async *#list<Row>(path: string, field: string, query: Record<string, string>): AsyncGenerator<Row> {
    for (const search = new URLSearchParams(query); ; ) {
      const page = await this.request<Record<string, Row[]> & { next?: string }>("GET", `${path}?${search}`);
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
