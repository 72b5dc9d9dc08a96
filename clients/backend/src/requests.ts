/** Answers what a user's page asks of the backend. Nothing in a request is trusted. */
import { randomUUID } from "node:crypto";

import type { Backend } from "./backend.js";
import { RefusedError } from "./errors.js";
import { isUser } from "./input.js";
import { type Nodes, pathOfRoom } from "./nodes.js";
import { appointSuccessor } from "./successors.js";
import { ALL_ACTIONS } from "./tokens.js";
import type { Answer, Grant, Item, Message, Meta, Policy } from "./types.js";

/** `create` takes 100 members, including the creator. */
const INVITED_MAX = 99;
/** A room's log begins with the grants of its first members. */
const FIRST_GRANTS_MAX = 100;
const TITLE_LENGTH_MAX = 200;
const REASON_LENGTH_MAX = 2000;
const OTHER_USER = "You are signed out, because another user has signed in.";

function refuse(code: "bad_request" | "forbidden", message: string): never {
  throw new RefusedError(code === "forbidden" ? 403 : 400, { code, message });
}

export async function answerRequest(backend: Backend, nodes: Nodes, user: string, request: unknown, policy: Policy): Promise<Answer> {
  const fields: Record<string, unknown> = Object(request);
  // Tabs share the site's cookie, so a page can outlast its user's sign-in.
  if ((fields["from"] ?? user) !== user) return { error: { code: "unauthorized", message: OTHER_USER } };
  try {
    return await new UserRequest(backend, nodes, user, fields, policy).run();
  } catch (error) {
    // A wrong key is no answer to the user, and belongs in the backend's log.
    if (!(error instanceof RefusedError) || error.code === "unauthorized") throw error;
    return { error: { code: error.code, message: error.details.message } };
  }
}

class UserRequest {
  constructor(
    private readonly backend: Backend,
    private readonly nodes: Nodes,
    private readonly user: string,
    private readonly fields: Record<string, unknown>,
    private readonly policy: Policy,
  ) {}

  async run(): Promise<Answer> {
    const { backend, user } = this;
    switch (this.fields["type"]) {
      case "open":
        return this.#open();
      case "create":
        return this.#create();
      case "invite":
        return this.#invite();
      case "leave":
        await backend.leave(this.#room(), user);
        return {};
      case "appoint":
        return this.#appoint();
      case "block":
        await backend.block(user, this.#other(this.fields["user"]));
        return {};
      case "unblock":
        await backend.unblock(user, this.#other(this.fields["user"]));
        return {};
      case "report":
        return this.#report();
      default:
        return refuse("bad_request", "type: expected open, create, invite, leave, appoint, block, unblock or report");
    }
  }

  async #open(): Promise<Answer> {
    const other = this.#other(this.fields["user"]);
    await this.#requireContact(other);
    return { room: await this.backend.direct(this.user, other) };
  }

  async #create(): Promise<Answer> {
    const title = this.#text("title", TITLE_LENGTH_MAX);
    const members = [{ user: this.user, actions: ALL_ACTIONS }, ...(await this.#invited())];
    const room = `group:${randomUUID()}`;
    await this.backend.create(room, { members, meta: { title }, receipts: true, ifMissing: true });
    return { room };
  }

  async #invite(): Promise<Answer> {
    const room = this.#room();
    const grants = await this.#grantsOf(room);
    const own = grants.get(this.user);
    if (!own?.actions.includes("manage") || (own.restricted_until ?? 0) > Date.now()) refuse("forbidden", "only a manager may invite");
    const { meta } = await this.backend.request<{ meta?: Meta }>("GET", pathOfRoom(room));
    if (meta?.["direct"] === true) refuse("forbidden", "a direct conversation takes no further members");
    for (const other of await this.#invited()) {
      // The backend's grant would otherwise show more of the past than the manager may see.
      if (!grants.has(other)) await this.backend.grant(room, other, { since: "now" });
    }
    return {};
  }

  /** Only an erasure can take a room's last manager away. A room that began without one is meant to have none. */
  async #appoint(): Promise<Answer> {
    const room = this.#room();
    const grants = await this.#grantsOf(room);
    if (!grants.has(this.user)) refuse("forbidden", "only a member may ask for a manager");
    const members = [...grants.values()];
    if (members.some(({ actions }) => actions.includes("manage"))) return {};
    const path = `${pathOfRoom(room)}/messages?from=beginning&limit=${FIRST_GRANTS_MAX}`;
    const { items } = await this.backend.request<{ items: Item[] }>("GET", path);
    const { meta } = await this.backend.request<{ meta?: Meta }>("GET", pathOfRoom(room));
    const hadManager = items.some(({ kind, actions }) => kind === "grant" && actions?.includes("manage"));
    if (hadManager && meta?.["direct"] !== true) await appointSuccessor(this.backend, room, members);
    return {};
  }

  async #grantsOf(room: string): Promise<Map<string, Grant>> {
    const grants = new Map<string, Grant>();
    for await (const grant of this.backend.grants(room)) grants.set(grant.user, grant);
    return grants;
  }

  async #report(): Promise<Answer> {
    const { onReport } = this.policy;
    if (!onReport) refuse("forbidden", "this site takes no reports");
    const room = this.#room();
    const reason = this.#text("reason", REASON_LENGTH_MAX);
    const id = this.#text("message", 36).toLowerCase();
    const path = `${pathOfRoom(room)}/messages?${new URLSearchParams({ current: "true", id, limit: "1" })}`;
    const { items } = await this.nodes.call<{ items: Message[] }>({ method: "GET", path, as: { user: this.user, room } });
    const message = items.find((item) => item.id === id) ?? refuse("bad_request", "message: expected the id of a message");
    await onReport({ reporter: this.user, room, message, reason });
    return {};
  }

  /** The users whom the request adds to a group. A refusal does not reveal whether a block is its cause. */
  async #invited(): Promise<string[]> {
    const { users } = this.fields;
    if (!Array.isArray(users) || users.length < 1 || users.length > INVITED_MAX) {
      refuse("bad_request", `users: expected 1 to ${INVITED_MAX} ids`);
    }
    const others = [...new Set(users.map((each) => this.#other(each)))];
    for (const other of others) {
      await this.#requireContact(other);
      if ((await this.backend.blocked(other)).includes(this.user)) refuse("forbidden", `you may not contact ${other}`);
    }
    return others;
  }

  async #requireContact(other: string): Promise<void> {
    if (!(await this.policy.mayContact?.(this.user, other))) refuse("forbidden", `you may not contact ${other}`);
  }

  #other(id: unknown): string {
    return isUser(id) && id !== this.user ? id : refuse("bad_request", "user: expected the id of another user");
  }

  #room(): string {
    const room = this.#text("room", 128);
    // The backend's token also opens its own rooms, whose names begin with `~`.
    return /^(?!~|\.\.?$)[\w.~:-]+$/.test(room) ? room : refuse("bad_request", "room: expected the name of a conversation");
  }

  #text(name: string, lengthMax: number): string {
    const value = this.fields[name];
    if (typeof value === "string" && value.length <= lengthMax) return value.trim();
    return refuse("bad_request", `${name}: expected a text of at most ${lengthMax} characters`);
  }
}
