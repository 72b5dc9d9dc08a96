/** A node without a network that serves one room, for tests with a paused clock. Unlike `FakeNode`, it pushes items. */
import type { Json, WebSocketConstructor } from "../../src/index.js";
import { SUMMARY_VIEW } from "../../src/sync/summaries.js";
import type { From, Item, Life, NewMessage, Page, PageQuery, Presence, Summary } from "../../src/wire/protocol.js";
import { FakeFiles } from "./fake-files.js";
import { pageOf } from "./fake-page.js";

/** The previous release's SDK refuses commands without them. */
const FEATURES = ["apps", "views", "grants", "edits", "lineage", "pages", "summaries", "conversations", "search", "files", "compact"];

interface Fields {
  readonly user?: string;
  readonly room?: string;
  readonly rooms?: Readonly<Record<string, unknown>>;
  readonly life?: string;
  readonly from?: From | "latest";
  readonly args?: { readonly known?: string; readonly joined?: boolean; readonly seen?: boolean };
  readonly background?: boolean;
  readonly presence?: boolean;
  readonly lazy?: boolean;
  readonly last?: boolean;
  readonly offset?: number;
  readonly consumer?: string;
  readonly after?: string;
  readonly messages?: readonly NewMessage[];
  readonly features?: readonly string[];
  readonly files?: readonly string[];
  readonly has?: string;
}

interface Session {
  user: string;
  /** The next offset to push, while it is joined. */
  next: number | undefined;
  readonly send: (frame: object) => void;
  readonly close: (code: number, reason: string) => void;
}

export class Refusal extends Error {
  constructor(
    readonly code: string,
    message: string = code,
    readonly retry = false,
    readonly items?: readonly { readonly reason: string }[],
  ) {
    super(message);
  }
}

export const noGrant = () => Object.assign(new Refusal("forbidden", "no grant"), { cause: "no_grant" });

export class FakeRoom {
  readonly items: Item[] = [];
  readonly files = new FakeFiles(this);
  /** When tokens expire. */
  tokenMs: number | undefined;
  /** The oldest offset that it keeps. */
  first = 1;
  /** `undefined` while the room is deleted. */
  current: Life | undefined = { life: "1-1-1", created: 1, access: "token" };
  retainMs: number | undefined;
  since: number | undefined;
  members: number | undefined;
  /** The offsets of the commits that it has accepted. */
  readonly commits: number[] = [];
  /** How far its clock is ahead of the device's. */
  clockMs = 0;
  /** The names of the commands that it has received. */
  readonly commands: string[] = [];
  /** Runs before each command. It may throw a {@link Refusal}. */
  intercept: (command: string, fields: Fields) => void = () => {};
  /** Replaces the usual reply, unless it returns `undefined`. */
  respond: (command: string, fields: Fields) => object | undefined = () => undefined;
  /** Delays the replies to `history`, which are computed at once. */
  historyMs = 0;
  /** Whether it ignores all commands. */
  isFrozen = false;
  readonly WebSocket: WebSocketConstructor;
  readonly #sessions = new Set<Session>();
  #cursor = 0;

  constructor() {
    const room = this;
    this.WebSocket = class {
      onopen = () => {};
      onmessage = (_: { data: string }) => {};
      onclose = (_: { code: number; reason: string }) => {};
      readonly #session: Session = {
        user: "",
        next: undefined,
        send: (frame) => this.#reply(frame, 0),
        close: (code, reason) => this.onclose({ code, reason }),
      };
      constructor() {
        room.#sessions.add(this.#session);
        setTimeout(() => this.onopen());
      }
      send(text: string): void {
        if (room.isFrozen) return;
        const { id, ...rest } = JSON.parse(text);
        const [command, fields] = Object.entries(rest)[0] as [string, Fields];
        try {
          this.#reply({ id, ok: room.#run(command, fields, this.#session) }, command === "history" ? room.historyMs : 0);
        } catch (error) {
          if (!(error instanceof Refusal)) throw error;
          this.#reply(
            {
              id,
              error: {
                code: error.code,
                cause: error.cause,
                message: error.message,
                retry: error.retry,
                items: error.items,
                ...(error.code === "trimmed" && { first: room.first }),
              },
            },
            0,
          );
        }
        room.#push();
      }
      close(): void {
        room.#sessions.delete(this.#session);
      }
      #reply(frame: object, ms: number): void {
        const data = JSON.stringify(frame);
        setTimeout(() => this.onmessage({ data }), ms);
      }
    };
  }

  /** Stores an item of another client; returns its id. */
  add(fields: Partial<Item>): string {
    const { id } = this.#append(fields);
    this.#push();
    return id;
  }

  /** Erases a user as a node does that can redact all of their messages. */
  eraseAs(user: string, alias: string): void {
    for (const item of this.items.filter(({ from }) => from === user)) {
      if (item.kind === undefined) this.#append({ kind: "redaction", ref: item.id, from: "a", via: "room" });
      item.from = alias;
    }
    for (const item of this.items) if (item.user === user) item.user = alias;
    this.add({ kind: "erasure", user: alias, from: "a", via: "room" });
  }

  say(...data: Json[]): string[] {
    return data.map((one) => this.add({ data: one }));
  }

  /** Ends all subscriptions, as a revocation does. */
  move(): void {
    for (const session of this.#sessions) {
      if (session.next !== undefined) session.send({ moved: { room: "a" } });
      session.next = undefined;
    }
  }

  /** Pushes presence to all sockets. */
  announce(presence: Omit<Presence, "room">): void {
    this.broadcast({ presence: { room: "a", ...presence } });
  }

  broadcast(frame: object): void {
    for (const session of this.#sessions) session.send(frame);
  }

  closeSockets(code: number, reason: string): void {
    for (const session of [...this.#sessions]) session.close(code, reason);
  }

  /** Ends the life. Its successor, if there is one, has the first `kept` items. */
  replace(successor: Life | undefined, kept = 0): void {
    for (const session of this.#sessions) {
      if (session.next !== undefined) session.send({ deleted: { room: "a", life: this.current?.life } });
      session.next = undefined;
    }
    this.current = successor;
    this.items.length = kept;
    this.#cursor = Math.min(this.#cursor, kept);
  }

  #find(command: string, life: string | undefined): void {
    if (life === undefined && ["join", "publish", "watch"].includes(command))
      this.current ??= { life: "implicit", created: 2, access: "token" };
    if (!this.current) throw new Refusal("not_found");
    if (life !== undefined && life !== this.current.life) throw new Refusal("recreated");
  }

  #append(fields: Partial<Item>): Item {
    const item: Item = { offset: this.items.length + 1, id: crypto.randomUUID(), from: "bob", time: Date.now() + this.clockMs, ...fields };
    const isRemoved = ({ kind, id, ref, from, via }: Item) => {
      if (item.kind === "erasure") return from === item.user && via === undefined && (kind ?? "edit") === "edit";
      return item.kind === "redaction" && (kind === "edit" ? ref : id) === item.ref;
    };
    for (const earlier of this.items.filter(isRemoved)) {
      delete earlier.data;
      delete earlier.content;
      delete earlier.mentions;
      delete earlier.files;
      earlier.redacted = true;
    }
    this.items.push(item);
    return item;
  }

  #push(): void {
    for (const session of this.#sessions) {
      if (session.next === undefined || session.next > this.items.length) continue;
      session.send({ messages: { room: "a", items: this.items.slice(session.next - 1) } });
      session.next = this.items.length + 1;
    }
  }

  #run(command: string, fields: Fields, session: Session): object {
    this.commands.push(command);
    this.intercept(command, fields);
    const scripted = this.respond(command, fields);
    if (scripted) return scripted;
    const next = this.items.length + 1;
    if (command === "hello") {
      session.user = fields.user ?? session.user;
      const limits = { max_frame: 1_048_576, max_message: 65_536, max_batch: 1_000, max_file_bytes: this.files.bytesMax };
      return {
        node: 1,
        time: Date.now() + this.clockMs,
        user: session.user,
        expires: this.tokenMs && Date.now() + this.tokenMs,
        features: FEATURES,
        heartbeat_ms: fields.background ? [20_000, 25_000] : [6_500, 7_000],
        limits,
      };
    }
    if (command === "join" && /:(grants|blocks)$/.test(fields.room ?? "")) return { owner: 1, life: "own", first: 1, next: 1, from: 1 };
    if (fields.room !== undefined && fields.room !== "a") throw new Refusal("not_found");
    if (command !== "leave" && fields.room !== undefined) this.#find(command, fields.life);
    if (command === "life") return this.current!;
    if (command === "links") return this.files.links(fields.files!);
    if (command === "rooms") return { rooms: [] };
    if (command === "summaries") return this.#watchAll(fields.rooms!, session);
    if (command === "watch") return { value: this.#summary() };
    if (command === "page") return this.#page(fields as PageQuery, session);
    if (fields.messages) return { offsets: fields.messages.map((message) => this.#store(command, message, session.user)) };
    if (command === "commit" && fields.offset && !fields.consumer?.startsWith("thread:")) {
      this.commits.push(fields.offset);
      this.#cursor = Math.max(this.#cursor, fields.offset);
    }
    if (command === "leave") session.next = undefined;
    const from = fields.from === "latest" && command === "join" ? { offset: next } : fields.from;
    if (typeof from !== "object") return {};
    const [start, end] = "range" in from ? from.range : ["last" in from ? Math.max(this.first, next - from.last) : from.offset, next - 1];
    if (start < this.first) throw new Refusal("trimmed");
    if (command === "history") return { items: this.items.slice(start - 1, end), next: end + 1 };
    // A node sends a long backlog slowly, so a client that joins again receives none of it.
    session.next = next - start > 1_000 ? undefined : start;
    const { current, since, members, retainMs: retain_ms } = this;
    const { committed, unread } = this.#summary();
    return { owner: 1, life: current?.life, current, since, retain_ms, first: this.first, next, from: start, committed, unread, members };
  }

  #summary(): Summary {
    const unread = this.items.filter(({ kind, unread }) => kind === undefined && unread !== false).length;
    return { life: this.current!.life, first: this.first, head: this.items.length + 1, committed: this.#cursor, unread };
  }

  /** Treats each room as a `watch`, and pushes the values that differ from their tags. */
  #watchAll(tags: Readonly<Record<string, unknown>>, session: Session): object {
    const failed = [];
    for (const [room, tag] of Object.entries(tags)) {
      const args = { known: String(tag) };
      try {
        const { value } = this.#run("watch", { room, args }, session) as { value: object };
        if (!("unchanged" in value)) session.send({ view: { room, view: SUMMARY_VIEW, args, value } });
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        failed.push({ room, error: { ...error, message: error.message } });
      }
    }
    return { failed };
  }

  #page(query: PageQuery, session: Session): Page {
    const page = pageOf(this.items, this.first, query, session.user);
    if (!page) throw new Refusal("not_found");
    return page;
  }

  #store(command: string, { data, ...message }: NewMessage, from: string): number {
    const known = this.items.find(({ id }) => id === message.id);
    if (known) return known.offset;
    const problem = this.files.problemOf(message.files ?? []);
    if (problem) throw problem;
    if (command === "publish") return this.#append({ ...message, from, data }).offset;
    const target = this.items.find(({ id }) => id === message.ref);
    if (!target) throw new Refusal("not_found");
    if (target.from !== from) throw new Refusal("forbidden");
    if (command === "redact") return this.#append({ ...message, from, kind: "redaction" }).offset;
    if (target.redacted) throw new Refusal("gone");
    return this.#append({ ...message, from, kind: "edit", content: data }).offset;
  }
}
