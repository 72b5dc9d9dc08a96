/** A room: its snapshot, and the subscription that keeps it up to date. */
import type { Account } from "./account.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import { toJson } from "./json.js";
import { Log } from "./log.js";
import type { Stored } from "./log.js";
import type { Delivery } from "./delivery.js";
import { People } from "./people.js";
import type { Queue } from "./queue.js";
import { guard, Store } from "./store.js";
import { backoff, LEAVE_MS, pause } from "./time.js";
import type { Entry, Hold, Item, Json, Message, Room, RoomOptions, RoomSnapshot, Signal, UnsentMessage, Unsubscribe } from "./types.js";
import { uuid } from "./uuid.js";
import type { Vault } from "./vault.js";
import { View } from "./view.js";
import { ServerError, isUnknown } from "./wire.js";
import type { From, JoinOk, Presence, ViewPush } from "./wire.js";

const PAGE = 50;
/** Number of messages that stay on the device per room, the newest ones. */
const KEPT = 1_000;
/** If more messages are missing after an absence, start with the newest page and show a gap. */
const CATCH_UP_MAX = 1_000;

/** Stored state of a room, apart from its messages. */
interface Meta {
  life?: string | undefined;
  user?: string | undefined;
  /** Offset of the last message marked as read. */
  read: number;
}

/** The parts of the client that a room uses. */
export interface RoomHost {
  account: Account;
  connection: Connection;
  queue: Queue;
  delivery: Delivery;
  vault: Vault;
  /** Shares the read position with other tabs. */
  read: (offset: number) => void;
}

export class RoomState<T> {
  readonly api: Room<T>;
  readonly #log: Log<T>;
  readonly #store: Store<RoomSnapshot<T>>;
  readonly #people: People;
  /** By name and arguments. */
  readonly #views = new Map<string, View>();
  readonly #signalListeners = new Set<(signal: Signal) => void>();
  readonly #page: number;
  readonly #together: boolean;
  #status: RoomSnapshot["status"] = "idle";
  #error: RoomkeeperError | undefined;
  #owner: number | undefined;
  /** Offset of the newest message that the join will deliver; 0 if there is none. */
  #head = 0;
  #life: string | undefined;
  /** Counts the changes of the user. What was read for an earlier one is ignored. */
  #resets = 0;
  #read = 0;
  #committed = 0;
  #loading: Promise<void> | undefined;
  #loadingOlder: Promise<void> | undefined;
  /** Offline, and the device has no older messages. */
  #isExhausted = false;
  /** Own messages that the server has stored, but not delivered to this subscription yet. */
  readonly #acked = new Map<string, Message<T>>();
  /** Number of reasons to stay joined. */
  #uses = 0;
  #entered = 0;
  #leaveTimer: ReturnType<typeof setTimeout> | undefined;
  #isJoined = false;
  #joining: Promise<void> | undefined;
  /** Number of the current join; the results of earlier ones are ignored. */
  #joins = 0;

  constructor(
    readonly name: string,
    options: RoomOptions<T>,
    private readonly host: RoomHost,
  ) {
    this.#page = options.page ?? PAGE;
    this.#together = options.together ?? false;
    const parse = options.parse ?? ((data: Json) => data as T);
    this.#log = new Log(parse, (user) => user === host.account.user);
    this.#store = new Store(
      () => this.#snapshot(),
      (used) => this.#use(used),
    );
    this.#people = new People((used) => {
      this.#use(used);
      this.#rejoin();
    });
    this.api = {
      name,
      subscribe: (listener) => this.#store.subscribe(listener),
      getSnapshot: () => this.#store.getSnapshot(),
      send: (data) => this.#send([data])[0]!,
      sendAll: (data) => this.#send(data),
      ask: async (data) => this.host.delivery.answer(this.#send([data])[0]!),
      loadOlder: () => (this.#loadingOlder ??= this.#loadOlder().finally(() => this.#endLoading())),
      follow: () => this.#follow(),
      markRead: () => this.markRead(this.#log.last ?? 0),
      rejoin: () => void this.#startOver(),
      presence: {
        subscribe: (listener) => this.#people.store.subscribe(listener),
        getSnapshot: () => this.#people.store.getSnapshot(),
      },
      enter: () => this.#enter(),
      signal: async (data) => {
        await this.host.connection.request("signal", { room: this.name, data: toJson(data, "data") });
      },
      onSignal: (listener) => this.#onSignal(listener),
      hold: (data, ms) => this.#hold(data, ms),
      watch: (view, args) => this.#view(view, args === undefined ? args : toJson(args, "args")).store,
    };
  }

  get isJoined(): boolean {
    return this.#isJoined;
  }

  /** Whether something subscribes to the room. */
  get isUsed(): boolean {
    return this.#uses > 0;
  }

  /** Resolves when no join is in progress. */
  async joined(): Promise<void> {
    while (this.#joining) await this.#joining;
  }

  /** This room's part of a heartbeat. */
  get seen(): { here: boolean; upto?: number } {
    const upto = this.#log.last;
    return { here: this.#entered > 0, ...(upto !== undefined && { upto }) };
  }

  changed(): void {
    this.#store.changed();
  }

  /** The client is connected. */
  online(): void {
    this.#isExhausted = false;
    if (this.#uses > 0) void this.#join();
    this.#watchAgain();
  }

  offline(): void {
    this.#isJoined = false;
    this.#joins++;
    this.#people.unsettle();
    for (const view of this.#views.values()) view.offline();
    if (this.#status === "live") this.#show("stale");
  }

  /** The disk can be read, which may have failed before. */
  reload(): void {
    if (this.#uses > 0) void this.#loaded();
  }

  /** The user has changed or signed out: forgets everything in memory, and loads what the device has for the new user. */
  reset(): void {
    this.#resets++;
    this.#joins++;
    this.#clear();
    this.#isJoined = this.#isExhausted = false;
    this.#loading = this.#owner = undefined;
    this.#people.push({ room: this.name, members: [], settled: false });
    for (const view of this.#views.values()) view.reset();
    this.#show("idle");
    if (!this.host.connection.isClosed) this.online();
  }

  /** The token was renewed, and may allow more. */
  renewed(): void {
    if (this.#status === "failed" && this.#uses > 0) void this.#join();
  }

  /** The client is closed. */
  close(): void {
    clearTimeout(this.#leaveTimer);
    this.#joins++;
    for (const view of this.#views.values()) view.close();
  }

  /** The owner changed, which ended the subscription and the views. */
  async moved(retryAfterMs = 0): Promise<void> {
    // The answer to a join may have arrived in the same packet, and is handled after this. Its subscription has ended too.
    const wasJoined = this.#isJoined || this.#joining !== undefined;
    const join = wasJoined ? ++this.#joins : this.#joins;
    this.#isJoined = false;
    if (wasJoined) this.#people.unsettle();
    await pause(Math.random() * retryAfterMs);
    this.#watchAgain();
    if (wasJoined && this.#uses > 0 && join === this.#joins) await this.#join();
  }

  /** A view has a new value. */
  view({ view, args, ...news }: ViewPush): void {
    this.#views.get(keyOf(view, args))?.push(news);
  }

  #view(view: string, args: Json | undefined): View {
    const key = keyOf(view, args);
    let watched = this.#views.get(key);
    if (!watched) this.#views.set(key, (watched = new View({ room: this.name, view, ...(args !== undefined && { args }) }, this.host.connection)));
    return watched;
  }

  #watchAgain(): void {
    for (const view of this.#views.values()) void view.watch();
  }

  messages(items: readonly Stored[]): void {
    const fresh = this.#add(items);
    if (fresh.length === 0) return;
    const own = [];
    for (const { id, offset } of fresh) {
      const group = this.host.queue.get(id);
      // Proof that it was stored, even if no publish was answered.
      if (group) own.push([group, offset] as const);
    }
    void this.host.queue.stored(own);
    this.host.vault.cache(this.#rows(fresh));
    this.#store.changed();
    this.#catchUp();
  }

  presence(push: Presence): void {
    this.#people.push(push);
  }

  signal(signal: Signal): void {
    if (signal.from === this.host.connection.state.getSnapshot().user) return;
    for (const listener of [...this.#signalListeners]) guard(() => listener(signal));
  }

  deleted(): void {
    this.#isJoined = false;
    this.#show("deleted", new RoomkeeperError("recreated", "the room was deleted", false));
  }

  /** An own message was stored. It moves into the log when the subscription delivers it. Returns entries to save. */
  stored(id: string, data: Json, offset: number, time: number): readonly Entry[] {
    // Programs that only send messages need no copies.
    const from = this.host.account.user;
    if (this.#uses === 0 || from === undefined) return [];
    const delivered = this.#log.at(offset);
    // The device keeps what the room has delivered, not the content of a private input.
    if (delivered?.kind === "gap") return [];
    const row: Stored = { offset, id, from, data, ...(delivered ? { time: delivered.time } : { time, acked: true }) };
    if (offset > (this.#log.last ?? 0)) this.#ack(row);
    this.#store.changed();
    return this.#rows([row]);
  }

  /** Adds delivered messages to the log; returns those that are new. */
  #add(items: readonly Stored[]): Stored[] {
    const fresh = this.#log.add(items);
    // After a long absence the log has a gap instead of them.
    for (const [id, { offset }] of this.#acked) if (offset! <= this.#log.last!) this.#acked.delete(id);
    return fresh;
  }

  #ack({ offset, id, from, time, data }: Stored): void {
    this.#acked.set(id, { kind: "message", id, state: "stored", data: data as T, from, own: true, time, offset });
    // Without the permission to subscribe, nothing is ever delivered.
    if (this.#acked.size > KEPT) this.#acked.delete(this.#acked.keys().next().value!);
  }

  /** Marks messages up to `offset` as read. `isOwn` is false if another tab did. */
  markRead(offset: number, isOwn = true): void {
    if (offset <= this.#read) return;
    this.#read = offset;
    this.#store.changed();
    if (!isOwn) return;
    this.host.read(offset);
    this.#saveMeta();
    void this.#commit();
  }

  async *#follow(): AsyncGenerator<Item<T>, never, void> {
    let wake = () => {};
    const stop = this.#store.subscribe(() => wake());
    try {
      for (let last: number | undefined; ; ) {
        const changed = new Promise<void>((resolve) => (wake = resolve));
        if (this.#status === "failed" || this.#status === "deleted") throw this.#error;
        if (this.#status === "live") last ??= this.#log.last ?? 0;
        for (const item of last === undefined ? [] : this.#log.items(last + 1)) {
          last = item.kind === "gap" ? item.last : item.offset!;
          yield item;
        }
        await changed;
      }
    } finally {
      stop();
    }
  }

  #send(data: readonly T[]): readonly string[] {
    const plain = allToJson(data);
    return plain.length === 0 ? [] : this.host.delivery.send(this.name, plain, this.#life, this.#together);
  }

  #use(used: boolean): void {
    this.#uses += used ? 1 : -1;
    clearTimeout(this.#leaveTimer);
    if (this.#uses === 0) this.#leaveTimer = setTimeout(() => this.#leave(), LEAVE_MS);
    else if (this.#uses === 1 && used && !this.#isJoined) void this.#join();
  }

  #leave(): void {
    this.#joins++;
    if (this.#isJoined) {
      this.#isJoined = false;
      void this.host.connection.request("leave", { room: this.name }).catch(ignoreOffline);
    }
    this.#show("idle");
  }

  #enter(): Unsubscribe {
    this.#entered++;
    if (this.#entered === 1) this.#rejoin();
    this.#use(true);
    let isIn = true;
    return () => {
      if (!isIn) return;
      isIn = false;
      this.#entered--;
      if (this.#entered === 0) this.#rejoin();
      this.#use(false);
    };
  }

  #onSignal(listener: (signal: Signal) => void): Unsubscribe {
    const entry = (signal: Signal) => listener(signal);
    this.#signalListeners.add(entry);
    this.#use(true);
    return () => {
      if (this.#signalListeners.delete(entry)) this.#use(false);
    };
  }

  /** Joins again if the required presence changed. */
  #rejoin(): void {
    if (this.#isJoined) void this.#join();
  }

  #join(): Promise<void> {
    const joining = this.#tryJoin().finally(() => {
      if (this.#joining === joining) this.#joining = undefined;
    });
    return (this.#joining = joining);
  }

  /** Shows the stored messages, then joins; repeats that until it succeeds or is refused. */
  async #tryJoin(): Promise<void> {
    const join = ++this.#joins;
    const isOver = () => join !== this.#joins;
    if (this.#status !== "live") this.#show(this.#log.last === undefined ? "loading" : "stale");
    await this.#loaded();
    if (!isOver() && this.#status === "loading" && this.#log.last !== undefined) this.#show("stale");
    for (let tries = 0; !isOver() && this.host.connection.isOnline; tries++) {
      try {
        const last = this.#log.resumeAfter(CATCH_UP_MAX);
        await this.#ask(last === undefined ? { last: this.#page } : { offset: last + 1 }, isOver);
        return;
      } catch (error) {
        if (isOver() || !(error instanceof RoomkeeperError)) return;
        if (error.code === "recreated" || (error.code === "not_found" && this.#life !== undefined)) return this.deleted();
        if (!isUnknown(error) && !error.retry) return this.#show("failed", error);
        this.#show(this.#status, error);
        await pause(error.retryAfterMs ?? backoff(tries));
      }
    }
  }

  async #ask(from: Exclude<From, "beginning">, isOver: () => boolean): Promise<void> {
    const { connection } = this.host;
    const isTold = this.#people.isUsed;
    const presence = isTold ? { presence: true } : this.#entered > 0 ? {} : { presence: false };
    const life = this.#life === undefined ? {} : { life: this.#life };
    let ok: JoinOk;
    try {
      ok = await connection.request("join", { room: this.name, from, ...presence, ...life, consumer: READER });
    } catch (error) {
      // The next message was trimmed, or the server's log is shorter than ours: start over with the newest page.
      const isBehind = error instanceof ServerError && (error.code === "trimmed" || error.code === "bad_request");
      if (!isBehind || "last" in from || isOver()) throw error;
      if (error.code === "bad_request") this.#log.clear();
      return this.#ask({ last: this.#page }, isOver);
    }
    if (isOver()) {
      if (this.#uses === 0) void connection.request("leave", { room: this.name }).catch(ignoreOffline);
      return;
    }
    if ("offset" in from && ok.next - ok.from > CATCH_UP_MAX) return this.#ask({ last: this.#page }, isOver);
    this.#isJoined = true;
    this.#owner = ok.owner;
    this.#head = ok.from < ok.next ? ok.next - 1 : 0;
    this.#log.first = ok.first;
    this.#committed = ok.committed ?? 0;
    this.#read = Math.max(this.#read, this.#committed);
    if (this.#life !== ok.life) {
      this.#life = ok.life;
      this.#saveMeta();
    }
    if (isTold && this.#entered === 0) void connection.request("heartbeat", { rooms: { [this.name]: { here: false } } }).catch(ignoreOffline);
    void this.#commit();
    this.#catchUp();
  }

  /** The room is live when the messages that were there before the join have arrived. */
  #catchUp(): void {
    if (this.#isJoined && (this.#status !== "live" || this.#error) && (this.#log.last ?? 0) >= this.#head) this.#show("live");
  }

  /** Loads what this device has of the room, unless that was done. */
  #loaded(): Promise<void> {
    return (this.#loading ??= this.#load());
  }

  /** Loads the state and the newest messages from this device. */
  async #load(): Promise<void> {
    const { account, vault } = this.host;
    const resets = this.#resets;
    const isRead = await account.read();
    if (resets !== this.#resets || account.user === undefined) return;
    const [key] = this.meta;
    const metas = isRead ? ((await vault.read(key, `${key}\0`)) as [string, Meta][] | undefined) : undefined;
    const rows = metas && (await vault.read(this.#key(0), this.#key(Number.MAX_SAFE_INTEGER), this.#page));
    if (resets !== this.#resets) return;
    if (!metas || !rows) {
      // The next attempt may succeed.
      this.#loading = undefined;
      return;
    }
    const meta = metas[0]?.[1];
    // The room was joined while the disk did not answer, and is another one than this device knows.
    if (meta?.life !== undefined && this.#life !== undefined && meta.life !== this.#life) return this.#forget();
    if (meta) {
      this.#life ??= meta.life;
      this.#read = Math.max(this.#read, meta.read || 0);
    }
    const stored = messagesOf(rows);
    this.#log.add(stored.filter((row) => !row.acked));
    // Not in the log, so that the next join begins before them.
    for (const row of stored) if (row.acked && row.offset > (this.#log.last ?? 0)) this.#ack(row);
    this.#store.changed();
    const oldest = (this.#log.last ?? 0) - KEPT;
    if (oldest > 0) await this.#forget(oldest);
  }

  /** Deletes this device's copies of messages before an offset. */
  async #forget(before = Number.MAX_SAFE_INTEGER): Promise<void> {
    const old = (await this.host.vault.read(this.#key(0), this.#key(before))) ?? [];
    await this.host.vault.write(old.map(([key]) => [key, undefined]));
  }

  async #loadOlder(): Promise<void> {
    this.#store.changed();
    await this.#loaded();
    const resets = this.#resets;
    const missing = this.#log.missing();
    if (!missing) return;
    const [first, last] = missing;
    const stored = (await this.host.vault.read(this.#key(first), this.#key(last + 1), this.#page)) ?? [];
    if (resets !== this.#resets) return;
    const here = messagesOf(stored).filter((item) => !item.acked);
    if (here.at(-1)?.offset === last || !this.host.connection.isOnline) {
      this.#isExhausted = here.length === 0;
      this.#add(here);
      return;
    }
    const from: From = { range: [Math.max(first, last - this.#page + 1), last] };
    const life = this.#life === undefined ? {} : { life: this.#life };
    for (let tries = 0; this.host.connection.isOnline && resets === this.#resets; tries++) {
      try {
        const { items } = await this.host.connection.request("history", { room: this.name, from, limit: this.#page, ...life });
        return this.host.vault.cache(this.#rows(this.#add(items)));
      } catch (error) {
        if (error instanceof ServerError && error.first !== undefined) {
          this.#log.first = error.first;
          return;
        }
        if (!(error instanceof RoomkeeperError) || !error.retry) throw error;
        await pause(error.retryAfterMs ?? backoff(tries));
      }
    }
  }

  #endLoading(): void {
    this.#loadingOlder = undefined;
    this.#store.changed();
  }

  async #hold(data: readonly T[], ms: number): Promise<Hold> {
    const { connection } = this.host;
    const messages = allToJson(data).map((one) => ({ id: uuid(), data: one }));
    const room = this.name;
    const ids = messages.map((message) => message.id);
    const { expires = 0 } = await connection.request("publish", { room, messages, hold_ms: ms });
    return {
      ids,
      expires,
      confirm: async () => (await connection.request("confirm", { room, ids })).offsets,
      rollback: async () => {
        await connection.request("rollback", { room, ids });
      },
    };
  }

  /** Joins the room that has this name now. */
  async #startOver(): Promise<void> {
    if (this.#status !== "deleted" && this.#status !== "failed") return this.#watchAgain();
    const wasDeleted = this.#status === "deleted";
    this.#show("loading");
    if (wasDeleted) {
      // Until a leave or a join, the server takes what is sent as meant for the deleted room.
      void this.host.connection.request("leave", { room: this.name }).catch(ignoreOffline);
      this.#clear();
      this.#saveMeta();
      await this.host.vault.flush();
      await this.#forget();
    }
    await this.#join();
    this.#watchAgain();
  }

  #clear(): void {
    this.#log.clear();
    this.#acked.clear();
    this.#life = undefined;
    this.#read = this.#committed = 0;
  }

  async #commit(): Promise<void> {
    const offset = this.#read;
    if (!this.#isJoined || offset <= this.#committed) return;
    this.#committed = offset;
    await this.host.connection.request("commit", { room: this.name, consumer: READER, offset }).catch(() => {
      // The next join returns the cursor and commits again.
    });
  }

  /** Entries that save messages. Each one also deletes the message `KEPT` offsets earlier. */
  #rows(items: readonly Stored[]): readonly Entry[] {
    const oldest = (this.#log.last ?? 0) - KEPT;
    return items.flatMap(({ offset, id, from, time, data, data_b64, kind, acked }): Entry[] => {
      if (offset <= oldest) return [];
      const item = { offset, id, from, time, ...(data_b64 === undefined ? { data } : { data_b64 }), ...(kind && { kind }), ...(acked && { acked }) };
      return offset > KEPT ? [[this.#key(offset), item], [this.#key(offset - KEPT), undefined]] : [[this.#key(offset), item]];
    });
  }

  /** What to keep on this device apart from messages, as an entry; nothing before the room is known. */
  get meta(): Entry {
    const meta: Meta = { life: this.#life, user: this.host.account.user, read: this.#read };
    return [`r/${this.host.account.keyOf(this.name)}`, this.#life === undefined ? undefined : meta];
  }

  #saveMeta(): void {
    void this.host.vault.write([this.meta]);
  }

  /** Padded offsets sort like numbers. Room names contain no slash. */
  #key(offset: number): string {
    return `m/${this.host.account.keyOf(this.name)}/${String(offset).padStart(16, "0")}`;
  }

  #show(status: RoomSnapshot["status"], error?: RoomkeeperError): void {
    this.#status = status;
    this.#error = error;
    this.#store.changed();
  }

  #snapshot(): RoomSnapshot<T> {
    const log = this.#log;
    const unsent = this.host.queue.unsent(this.name) as (UnsentMessage & Message<never>)[];
    const items = [...log.items(), ...this.#acked.values(), ...unsent];
    return {
      status: this.#status,
      items,
      messages: items.filter((item) => item.kind === "message"),
      hasOlder: !this.#isExhausted && log.missing() !== undefined,
      loadingOlder: this.#loadingOlder !== undefined,
      unread: log.othersAfter(this.#read),
      ...(this.#error && { error: this.#error }),
      ...(this.#owner !== undefined && { owner: this.#owner }),
    };
  }
}

/** The consumer whose cursor is the user's read position. All devices of a user share it. */
export const READER = "read";

function allToJson(data: readonly unknown[]): Json[] {
  if (!Array.isArray(data)) throw new TypeError("data: expected an array of messages");
  return Array.from(data, (one, at) => toJson(one, data.length === 1 ? "data" : `data[${at}]`));
}

/** Skips damaged entries: the server has the originals. */
function messagesOf(rows: readonly Entry[]): Stored[] {
  return rows.map(([, row]) => row as Stored).filter((row) => Number.isInteger(row?.offset));
}

function keyOf(view: string, args: Json | undefined): string {
  return JSON.stringify([view, args]);
}

function ignoreOffline(): void {
  // The server drops the subscription with the connection.
}
