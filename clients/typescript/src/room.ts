/** A room: its snapshot, and the subscription that keeps it up to date. */
import type { Account } from "./account.js";
import { KEPT } from "./cache.js";
import type { Meta, RoomCache } from "./cache.js";
import type { Connection } from "./connection.js";
import { RoomConsumer } from "./consumer.js";
import { RoomkeeperError } from "./errors.js";
import { toJson } from "./json.js";
import type { Summary } from "./listing.js";
import { Log } from "./log.js";
import type { Delivery } from "./delivery.js";
import { toChange, toMessages } from "./drafts.js";
import type { Group } from "./group.js";
import type { Notices } from "./notices.js";
import { withChanges } from "./pending.js";
import { People } from "./people.js";
import type { SocketPool } from "./pool.js";
import type { Queue } from "./queue.js";
import { isRemoval, scrub, toItem } from "./rows.js";
import type { Reader, Row } from "./rows.js";
import { guard, Store } from "./store.js";
import { LEAVE_MS, pause } from "./time.js";
import type { Entry, Hold, Item, Json, Message, Room, RoomOptions, RoomSnapshot, SendOptions, Signal, Unsubscribe } from "./types.js";
import { uuid } from "./uuid.js";
import type { Vault } from "./vault.js";
import { View } from "./view.js";
import { isNoGrant, isUnknown, READER, ServerError } from "./wire.js";
import type { From, JoinOk, Presence, ViewPush } from "./wire.js";

const PAGE = 50;
/** If more messages are missing after an absence, start with the newest page. */
const CATCH_UP_MAX = 1_000;

/** The parts of the client that a room uses. */
export interface RoomHost {
  account: Account;
  connection: Connection;
  queue: Queue;
  delivery: Delivery;
  vault: Vault;
  cache: RoomCache;
  notices: Notices;
  pool: SocketPool;
  /** `summary` may have changed. */
  summarize: () => void;
  /** These messages were redacted or erased. */
  redacted: (ids: ReadonlySet<string>) => void;
  /** The user has no grant for the room. */
  revoked: (error: RoomkeeperError) => void;
  /** Asks the server whether the user still has a grant. */
  verify: () => void;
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
  /** Counts how often the log was discarded, for example for another user. What was read before is ignored. */
  #resets = 0;
  /** Whether the log may lack an edit or a redaction of its messages. */
  #isIncomplete = false;
  /** Whether the user has no grant. The room then waits for a notice. */
  #isRevoked = false;
  /** Counts the notices. One may overtake the refusal of a join. */
  #notices = 0;
  #read = 0;
  #committed = 0;
  #loading: Promise<void> | undefined;
  #loadingOlder: Promise<void> | undefined;
  /** Offline, and the device has no older messages. */
  #isExhausted = false;
  /** Own messages and edits that the server has stored, but not delivered to this subscription yet. */
  readonly #acked = new Map<string, { readonly row: Row; readonly item: Item<T> | undefined }>();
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
    const reader: Reader<T> = { parse: options.parse ?? ((data) => data as T), isOwn: (user) => user === host.account.user };
    const { connection } = host;
    this.#log = new Log(reader);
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
      send: (data: T, options?: SendOptions) => this.#send([data], options)[0]!,
      sendAll: (data: readonly T[], options?: SendOptions) => this.#send(data, options),
      ask: async (data: T, options?: SendOptions) => this.host.delivery.answer(this.#send([data], options)[0]!),
      edit: (id, data) => host.delivery.send(name, { ...toChange("edit", id, data), life: this.#life })[0]!,
      redact: (id) => host.delivery.send(name, { ...toChange("redact", id, null), life: this.#life })[0]!,
      grant: async (user, options) => {
        connection.require("grants");
        await connection.request("grant", { ...options, room: name, user });
      },
      revoke: async (user) => {
        connection.require("grants");
        await connection.request("revoke", { room: name, ...(user !== undefined && { user }) });
        if (user === undefined || user === host.account.user) host.verify();
      },
      grants: async (query) => {
        connection.require("grants");
        return connection.request("grants", { ...query, room: name });
      },
      consume: (consumer, options = {}) => new RoomConsumer(name, consumer, options, reader, connection, host.pool).api,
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

  /** Whether memory has anything of the room. */
  get isLoaded(): boolean {
    return this.#life !== undefined || this.#log.last !== undefined;
  }

  get summary(): Summary | undefined {
    return this.#status === "live" ? { unread: this.#log.othersAfter(this.#read), last: this.#log.newest() } : undefined;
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
    if (this.#log.redacted().size > 0) this.host.cache.scrub();
  }

  /** The user has changed or signed out: forgets everything in memory, and loads what the device has for the new user. */
  reset(): void {
    this.#joins++;
    this.#clear();
    this.#setRevoked(false);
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

  /** The user's grants have changed. */
  regranted(): void {
    this.#notices++;
    if (this.#isRevoked && this.#uses > 0) void this.#join();
  }

  /** The user has no grant: forgets the room. The outbox stays, and the server refuses its entries. */
  revoked(error: RoomkeeperError): void {
    this.#joins++;
    this.#clear();
    this.#isJoined = false;
    this.#owner = undefined;
    this.#people.push({ room: this.name, members: [], settled: false });
    for (const view of this.#views.values()) view.revoke(error);
    this.#setRevoked(this.#uses > 0);
    if (this.#uses > 0) this.#show("failed", error);
    else this.#show("idle");
  }

  /** Removes the content of these messages and their edits from memory. */
  redact(ids: ReadonlySet<string>): void {
    this.#log.fold(ids);
    for (const { row } of [...this.#acked.values()]) if (scrub(row, ids) !== row) this.#ack(scrub(row, ids));
    this.#store.changed();
  }

  #setRevoked(isRevoked: boolean): void {
    if (this.#isRevoked === isRevoked) return;
    this.#isRevoked = isRevoked;
    this.host.notices.use(isRevoked);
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

  messages(items: readonly Row[]): void {
    // They were sent before the refusal.
    if (this.#isRevoked) return;
    const fresh = this.#add(items);
    if (fresh.length === 0) return;
    const own = [];
    for (const { id, offset } of fresh) {
      const group = this.host.queue.get(id);
      // Proof that it was stored, even if no publish was answered.
      if (group) own.push([group, offset] as const);
    }
    void this.host.queue.stored(own);
    this.#save(fresh);
    this.#store.changed();
    this.#catchUp();
    this.host.summarize();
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
    this.#setRevoked(false);
    this.#show("deleted", new RoomkeeperError("recreated", "the room was deleted", false));
  }

  /** An own message or edit was stored. It moves into the log when the subscription delivers it. Returns entries to save. */
  stored({ messages, action, written: time }: Group, first: number): readonly Entry[] {
    // Programs that only send messages need no copies.
    const from = this.host.account.user;
    if (this.#uses === 0 || from === undefined || action === "redact" || this.#isRevoked) return [];
    const last = this.#log.last ?? 0;
    const rows = messages.flatMap(({ data, ...message }, at): Row | Row[] => {
      const offset = first + at;
      // The device keeps what the room has delivered: no private input, and nothing that was redacted since.
      if (offset <= last) return this.#log.at(offset) ?? [];
      const row: Row = { ...message, offset, from, time, acked: true, ...(action ? { kind: action, content: data } : { data }) };
      this.#ack(row);
      return row;
    });
    this.#store.changed();
    return this.host.cache.entries(rows, last);
  }

  /** Adds delivered rows to the log; returns those that are new. */
  #add(items: readonly Row[]): Row[] {
    const fresh = this.#log.add(items);
    // After a long absence the log has a gap instead of them.
    for (const [id, { row }] of this.#acked) if (row.offset <= this.#log.last!) this.#acked.delete(id);
    return fresh;
  }

  #save(rows: readonly Row[]): void {
    this.host.vault.cache(this.host.cache.entries(rows, this.#log.last ?? 0));
    if (rows.some(isRemoval)) this.host.redacted(this.#log.redacted());
  }

  #ack(row: Row): void {
    const item = row.kind === undefined ? toItem(row, undefined, { parse: (data) => data as T, isOwn: () => true }) : undefined;
    this.#acked.set(row.id, { row, item });
    // Without the permission to subscribe, nothing is ever delivered.
    if (this.#acked.size > KEPT) this.#acked.delete(this.#acked.keys().next().value!);
  }

  /** Marks messages up to `offset` as read. `isOwn` is false if another tab did. */
  markRead(offset: number, isOwn = true): void {
    if (offset <= this.#read) return;
    this.#read = offset;
    this.#store.changed();
    this.host.summarize();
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

  #send(data: readonly T[], options: SendOptions | undefined): readonly string[] {
    const messages = toMessages(data, options);
    return messages.length === 0 ? [] : this.host.delivery.send(this.name, { messages, life: this.#life, together: this.#together });
  }

  #use(used: boolean): void {
    this.#uses += used ? 1 : -1;
    clearTimeout(this.#leaveTimer);
    if (this.#uses === 0) this.#leaveTimer = setTimeout(() => this.#leave(), LEAVE_MS);
    else if (this.#uses === 1 && used && !this.#isJoined) void this.#join();
  }

  #leave(): void {
    this.#joins++;
    this.#setRevoked(false);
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
    if (this.#status !== "live" && !this.#isRevoked) this.#show(this.#log.last === undefined ? "loading" : "stale");
    await this.#loaded();
    if (!isOver() && this.#status === "loading" && this.#log.last !== undefined) this.#show("stale");
    const retry = this.host.connection.retrying({ kind: "read", room: this.name, isOver });
    while (!isOver() && this.host.connection.isOnline) {
      const notices = this.#notices;
      try {
        const last = this.#isIncomplete && this.host.connection.has("edits") ? undefined : this.#log.resumeAfter(CATCH_UP_MAX);
        await retry.track(this.#ask(last === undefined ? { last: this.#page } : { offset: last + 1 }, isOver));
        return;
      } catch (error) {
        if (isOver() || !(error instanceof RoomkeeperError)) return;
        if (isNoGrant(error) && notices !== this.#notices) continue;
        if (isNoGrant(error)) return this.host.revoked(error);
        if (error.code === "recreated" || (error.code === "not_found" && this.#life !== undefined)) return this.deleted();
        if (!isUnknown(error) && !error.retry) return this.#show("failed", error);
        this.#show(this.#status, error);
        await retry.wait(error);
      }
    }
  }

  async #ask(from: Exclude<From, string>, isOver: () => boolean): Promise<void> {
    const { connection } = this.host;
    const isTold = this.#people.isUsed;
    const presence = isTold ? { presence: true } : this.#entered > 0 ? {} : { presence: false };
    const life = this.#life === undefined ? {} : { life: this.#life };
    let ok: JoinOk;
    try {
      // Taken at once: messages may arrive before a promise goes on.
      ok = await connection.request("join", { room: this.name, from, ...presence, ...life, consumer: READER }, (ok) => this.#begin(ok));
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
    this.#log.counted = ok.unread === undefined ? undefined : { unread: ok.unread, next: ok.next };
    this.#committed = ok.committed ?? 0;
    this.#read = Math.max(this.#read, this.#committed);
    if (this.#life !== ok.life) {
      this.#life = ok.life;
      this.#saveMeta();
    }
    if (isTold && this.#entered === 0) void connection.request("heartbeat", { rooms: { [this.name]: { here: false } } }).catch(ignoreOffline);
    void this.#commit();
    this.#catchUp();
    this.host.summarize();
  }

  /** A subscription begins. If it skips items, any of them may have edited or redacted an older message, so those are deleted. */
  #begin({ from }: JoinOk): void {
    if (this.#isRevoked) this.#show("loading");
    this.#setRevoked(false);
    if (!this.host.connection.has("edits") || (!this.#isIncomplete && from <= (this.#log.last ?? 0) + 1)) return;
    const { first } = this.#log;
    this.#discardLog();
    this.#log.first = first;
    for (const [id, { row }] of this.#acked) if (row.offset < from) this.#acked.delete(id);
    void this.host.cache.forget(from);
    this.#store.changed();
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
    const { account, cache, connection } = this.host;
    const resets = this.#resets;
    const isRead = await account.read();
    if (resets !== this.#resets || account.user === undefined) return;
    const cached = isRead ? await cache.load() : undefined;
    if (resets !== this.#resets) return;
    if (!cached) {
      // The next attempt may succeed.
      this.#loading = undefined;
      return;
    }
    const { meta, rows, isComplete } = cached;
    // The room was joined while the disk did not answer, and is another one than this device knows.
    if (meta?.life !== undefined && this.#life !== undefined && meta.life !== this.#life) return cache.forget();
    if (meta) {
      this.#life ??= meta.life;
      this.#read = Math.max(this.#read, meta.read || 0);
    }
    this.#store.changed();
    // That join has skipped what the device was missing.
    if (this.#log.start !== undefined && connection.has("edits")) return cache.forget(this.#log.start);
    this.#isIncomplete = !isComplete;
    this.#log.add(rows.filter((row) => !row.acked).slice(-this.#page));
    // Not in the log, so that the next join begins before them.
    for (const row of rows) if (row.acked && row.offset > (this.#log.last ?? 0)) this.#ack(row);
  }

  async #loadOlder(): Promise<void> {
    this.#store.changed();
    await this.#loaded();
    const resets = this.#resets;
    const missing = this.#log.missing();
    if (!missing) return;
    const [first, last] = missing;
    const here = await this.host.cache.page(first, last, this.#page);
    if (resets !== this.#resets) return;
    if (here.at(-1)?.offset === last || !this.host.connection.isOnline) {
      this.#isExhausted = here.length === 0;
      this.#add(here);
      return;
    }
    const from: From = { range: [Math.max(first, last - this.#page + 1), last] };
    const life = this.#life === undefined ? {} : { life: this.#life };
    const retry = this.host.connection.retrying({ kind: "read", room: this.name });
    while (this.host.connection.isOnline && resets === this.#resets) {
      try {
        const { items } = await retry.track(this.host.connection.request("history", { room: this.name, from, limit: this.#page, ...life }));
        if (resets === this.#resets) this.#save(this.#add(items));
        return;
      } catch (error) {
        if (isNoGrant(error)) this.host.verify();
        if (error instanceof ServerError && error.first !== undefined) {
          this.#log.first = error.first;
          return;
        }
        if (!(error instanceof RoomkeeperError) || !error.retry) throw error;
        await retry.wait(error);
      }
    }
  }

  #endLoading(): void {
    this.#loadingOlder = undefined;
    this.#store.changed();
  }

  async #hold(data: readonly T[], ms: number): Promise<Hold> {
    const { connection } = this.host;
    const messages = toMessages(data).map((message) => ({ ...message, id: uuid() }));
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
    this.#setRevoked(false);
    this.#show("loading");
    if (wasDeleted) {
      // Until a leave or a join, the server takes what is sent as meant for the deleted room.
      void this.host.connection.request("leave", { room: this.name }).catch(ignoreOffline);
      this.#clear();
      await this.host.cache.clear();
    }
    await this.#join();
    this.#watchAgain();
  }

  #discardLog(): void {
    this.#resets++;
    this.#log.clear();
    this.#isIncomplete = false;
  }

  #clear(): void {
    this.#discardLog();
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

  /** What to keep on this device apart from messages, as an entry; nothing before the room is known. */
  get meta(): Entry {
    const meta: Meta = { life: this.#life, user: this.host.account.user, read: this.#read };
    return [this.host.cache.metaKey, this.#life === undefined ? undefined : meta];
  }

  #saveMeta(): void {
    void this.host.vault.write([this.meta]);
  }

  #show(status: RoomSnapshot["status"], error?: RoomkeeperError): void {
    this.#status = status;
    this.#error = error;
    this.#store.changed();
  }

  #snapshot(): RoomSnapshot<T> {
    const log = this.#log;
    const unsent = this.host.queue.unsent(this.name);
    const acked = [...this.#acked.values()];
    const own = [...acked.flatMap(({ item }) => item ?? []), ...(unsent.filter(({ action }) => !action) as Message[] as Message<T>[])];
    const items = withChanges([...log.items(), ...own], acked.map(({ row }) => row), unsent);
    const accessChanges = log.accessChanges();
    return {
      status: this.#status,
      items,
      messages: items.filter((item) => item.kind === "message"),
      ...(accessChanges.length > 0 && { accessChanges }),
      ...(this.#isRevoked && { revoked: true }),
      hasOlder: !this.#isExhausted && log.missing() !== undefined,
      loadingOlder: this.#loadingOlder !== undefined,
      unread: log.othersAfter(this.#read),
      ...(this.#error && { error: this.#error }),
      ...(this.#owner !== undefined && { owner: this.#owner }),
    };
  }
}

function keyOf(view: string, args: Json | undefined): string {
  return JSON.stringify([view, args]);
}

function ignoreOffline(): void {
  // The server drops the subscription with the connection.
}
