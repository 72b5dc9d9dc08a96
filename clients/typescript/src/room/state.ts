/** A room: its interface and its snapshot, assembled from the copy, the subscription, the members and the views. */

import type { Room } from "../api/room.js";
import { toJson } from "../base/json.js";
import { guard, Store } from "../base/store.js";
import { toInputs } from "../files/inputs.js";
import { toChange, toId, toMessages } from "../outbox/drafts.js";
import type { Group } from "../outbox/group.js";
import { withChanges } from "../outbox/pending.js";
import type { Draft } from "../outbox/queue.js";
import { RoomCopy } from "../sync/copy.js";
import { History } from "../sync/history.js";
import type { RoomHost } from "../sync/host.js";
import { OlderPages } from "../sync/older.js";
import { Subscription } from "../sync/subscription.js";
import type { Signal } from "../types/members.js";
import type { SendOptions, StreamOptions } from "../types/messages.js";
import type { RoomOptions, RoomSnapshot } from "../types/room.js";
import type { Entry } from "../types/storage.js";
import type { Json, Unsubscribe } from "../types/values.js";
import { Windows } from "../window/windows.js";
import type { Presence, Summary, ViewPush } from "../wire/protocol.js";
import { isFollowedByClient } from "../wire/protocol.js";
import type { Reader, Row } from "../wire/rows.js";
import { commands } from "./commands.js";
import { follow } from "./follow.js";
import { People } from "./presence.js";
import { watchSeen } from "./seen.js";
import { streamWriter, toOpening } from "./stream.js";
import { View } from "./view.js";
import { Views } from "./views.js";

export class RoomState<T> {
  readonly api: Room<T>;
  readonly copy: RoomCopy<T>;
  readonly subscription: Subscription<T>;
  options: RoomOptions<T> = {};
  readonly #older: OlderPages<T>;
  readonly #store: Store<RoomSnapshot<T>>;
  readonly #people: People;
  readonly #views = new Views();
  readonly #signalListeners = new Set<(signal: Signal) => void>();
  readonly #windows: Windows<T>;
  /** Number of subscribed stores that show messages: the room's own, and its windows. */
  #readers = 0;
  /** Whether the application has taken a snapshot since its last reader left. It may enter the room and poll its messages. */
  #isPolled = false;
  /** While the room watches its summary: the copy's `resets` when it began. */
  #watchedAt: number | undefined;
  #entered = 0;

  constructor(
    readonly name: string,
    private readonly host: RoomHost,
  ) {
    const reader: Reader<T> = {
      parse: (data) => (this.options.parse ? this.options.parse(data) : (data as T)),
      isOwn: (user) => user === host.account.user,
    };
    const changed = () => this.changed();
    const copy = new RoomCopy(name, reader, host, changed);
    const subscription = new Subscription(name, copy, host, {
      presence: () => ({ isShown: this.#people.isUsed, isMember: this.#entered > 0 }),
      isRead: () => this.#readers > 0 || this.#isPolled,
      changed,
      ended: (error) => {
        this.#people.push({ room: name, members: [], settled: false });
        for (const view of this.#views.values()) view.revoke(error);
      },
      watchAgain: () => this.#watchAgain(),
    });
    this.copy = copy;
    this.subscription = subscription;
    const history = new History(name, host, () => copy.meta.life);
    const use = (used: boolean) => {
      this.#readers += used ? 1 : -1;
      this.#isPolled = false;
      subscription.use(used);
      if (!used) return;
      subscription.needItems();
      this.changed();
    };
    const markRead = (offset: number) => this.markRead(offset);
    this.#older = new OlderPages(copy, history, host, changed);
    this.#store = new Store(() => host.connection.withFailure(this.#snapshot()), use);
    const watch = (view: string, args: Json) => this.#view(view, args).store;
    this.#windows = new Windows({ name, host, copy, subscription, history, older: this.#older, use, changed, markRead, watch });
    this.#people = new People((used) => subscription.use(used));
    const claim = (id: string, message: Draft["messages"][number], options: SendOptions | undefined) => {
      if (options?.files?.length) throw new TypeError("files: a claim bypasses the outbox, so it cannot have files");
      return host.delivery.claim(name, { ...message, id: toId(id, "id") }, subscription.life?.life);
    };
    const writer = (id: string, options: StreamOptions | undefined) =>
      streamWriter(id, options, host.queue, (messages) => this.#queue(messages, options?.allowGaps));
    this.api = {
      ...commands<T>(name, host, () => subscription.deletedLife?.life),
      name,
      subscribe: this.#store.subscribe,
      getSnapshot: () => {
        this.#isPolled = true;
        subscription.needItems();
        return this.#store.getSnapshot();
      },
      send: (data: T, options?: SendOptions) => this.#send([data], options)[0]!,
      sendAll: (data: readonly T[], options?: SendOptions) => this.#send(data, options),
      ask: async (data: T, options?: SendOptions) => this.host.delivery.answer(this.#send([data], options)[0]!),
      stream: (data, options) => writer(this.#queue([toOpening(data, options)], options?.allowGaps, options)[0]!, options),
      claim: async (id, data, options) => claim(id, toMessages([data], options)[0]!, options),
      claimStream: async (id, data, options) =>
        (await claim(id, toOpening(data, options), options)) ? writer(toId(id, "id"), options) : undefined,
      window: (options) => this.#windows.get(options),
      seen: watchSeen(watch),
      search: (q, options) =>
        host.searches.create(q, options, { target: () => ({ room: name, life: subscription.deletedLife?.life }), parse: reader.parse }),
      edit: (id, data) => host.delivery.send(name, { ...toChange("edit", id, data), life: subscription.life })[0]!,
      redact: (id) => host.delivery.send(name, { ...toChange("redact", id, null), life: subscription.life })[0]!,
      consume: (consumer, options = {}) => host.consume(name, consumer, options, reader, host.connection, host.pool, host.known),
      loadOlder: () => this.#older.load(),
      follow: () => follow(this.#store, copy, subscription, host.connection),
      markRead: () => {
        copy.allReadUpTo = copy.log.last ?? 0;
        this.markRead(copy.allReadUpTo);
        this.#markThreads();
      },
      markReadUpTo: (offset) => {
        if (!Number.isSafeInteger(offset)) throw new TypeError(`offset: ${offset} is not an integer; pass the offset of a stored message`);
        // The server refuses a position beyond the end. A page may be ahead of the log.
        const shown = [...this.#windows.active].map((window) => window.end - 1);
        this.markRead(Math.min(offset, Math.max(copy.log.last ?? 0, ...shown)));
      },
      rejoin: () => {
        subscription.hasRejoined = true;
        subscription.rejoin();
        // A listener that calls this after each `failed` must not spin.
        if (host.connection.failure) return;
        for (const window of this.#windows.active) window.retry();
        this.#watchAgain();
      },
      presence: { subscribe: this.#people.store.subscribe, getSnapshot: this.#people.store.getSnapshot },
      enter: () => this.#enter(),
      onSignal: (listener) => this.#onSignal(listener),
      watch: (view, args) => this.#view(view, args === undefined ? args : toJson(args, "args")).store,
    };
  }

  /** Takes the options that no earlier call has set. */
  configure({ parse, page, together }: RoomOptions<T>): void {
    const former = this.options;
    this.options = {
      ...(parse && { parse }),
      ...(page !== undefined && { page }),
      ...(together !== undefined && { together }),
      ...former,
    };
    this.copy.page = this.options.page ?? this.copy.page;
    const hasNewParse = this.options.parse !== former.parse;
    if (hasNewParse) for (const part of [this.copy.log, ...this.#windows.active]) part.parseAgain();
    if (hasNewParse || this.options.page !== former.page) this.changed();
  }

  /** This room's part of a heartbeat. */
  get seen(): { here: boolean; upto?: number } {
    const { skipsItems, skippedUpTo } = this.subscription;
    const upto = skipsItems ? skippedUpTo : this.copy.log.last;
    return { here: this.#entered > 0, ...(upto !== undefined && { upto }) };
  }

  changed(): void {
    // Before the listeners, which must not see a live room with half a page.
    queueMicrotask(() => this.#serveReaders());
    this.#store.changed();
    for (const window of this.#windows.active) window.changed();
  }

  /** The connection has failed, has ended, or is tried again. */
  connectionChanged(): void {
    this.changed();
    for (const view of this.#views.values()) view.store.changed();
  }

  summary(summary: Summary): void {
    const { isJoined, skipsItems, marks } = this.subscription;
    marks.readers = summary.readers ?? 0;
    if (!isJoined || skipsItems) return;
    // Another tab or device may have read these.
    const left = this.copy.threads.filter(({ root }) => !summary.threads?.some((thread) => thread.root === root));
    this.copy.summary(summary);
    for (const window of this.#windows.active) for (const { root } of left) window.recountUnreadReplies(root);
    this.#markThreads();
  }

  /** Extends `markRead` to the threads with unread replies. A summary may name them only afterwards. */
  #markThreads(): void {
    const { threads, allReadUpTo: offset, meta } = this.copy;
    const read = threads.filter(({ last }) => last <= offset);
    if (read.length === 0) return;
    for (const { root } of read) this.host.threads.mark({ room: this.name, life: meta.life, root, offset });
    this.changed();
    this.host.summarize();
  }

  /** The user has blocked these users. */
  setBlocked(users: ReadonlySet<string>): void {
    if (!this.copy.log.setBlocked(users)) return;
    for (const window of this.#windows.active) window.recountAllReplies();
    this.changed();
  }

  /** Removes the content of these messages, with their edits and parts, from memory. */
  redact(ids: ReadonlySet<string>): void {
    for (const window of this.#windows.active) window.redact(ids);
    this.copy.redact(ids);
  }

  /** The client is connected. */
  online(): void {
    this.#older.isExhausted = false;
    this.subscription.marks.flush();
    this.subscription.join();
    this.#watchAgain();
  }

  offline(): void {
    this.subscription.offline();
    this.#people.unsettle();
    for (const view of this.#views.values()) view.offline();
  }

  /** The disk can be read, which may have failed before. */
  reload(): void {
    if (this.subscription.isUsed) void this.copy.loaded();
    if (this.copy.log.redacted().size > 0) this.host.cache.scrub();
  }

  /** The user has changed or signed out: forgets everything in memory, and loads what the device has for the new user. */
  reset(): void {
    this.subscription.hasRejoined = false;
    this.subscription.reset();
    this.copy.reset();
    this.#people.push({ room: this.name, members: [], settled: false });
    for (const view of this.#views.values()) view.reset();
    if (!this.host.connection.isClosed) this.online();
  }

  /** The token was renewed, and may allow more. */
  renewed(): void {
    if (this.subscription.status === "failed") this.subscription.join();
  }

  /** This client has created the room, so any other life has ended. */
  async created(life: string, isOpen: boolean): Promise<void> {
    await this.copy.loaded();
    if (![undefined, life].includes(this.subscription.life?.life)) this.subscription.deleted();
    if (this.host.known.has(this.name)) this.copy.save({ isOpen });
    this.api.rejoin();
  }

  /** The client is closed. */
  close(): void {
    this.subscription.close();
    for (const view of this.#views.values()) view.close();
  }

  /** The owner changed. */
  moved(retryAfterMs: number | undefined): void {
    this.#people.unsettle();
    for (const view of this.#views.values()) view.moved();
    void this.subscription.moved(retryAfterMs);
  }

  /** A view has a new value. */
  view(push: ViewPush): void {
    this.#views.get(keyOf(push.view, push.args))?.push(push);
  }

  messages(items: readonly Row[]): void {
    const { copy, subscription, host } = this;
    const fresh = subscription.isReceiving ? copy.add(items) : [];
    if (fresh.length === 0) return;
    const own = [];
    for (const { id, offset } of fresh) {
      // A paused tab without locks may have published it after all.
      host.queue.withdrawn.delete(id);
      const group = host.queue.get(id);
      // Proof that it was stored, even if no publish was answered.
      if (group) own.push([group, offset] as const);
    }
    host.queue.stored(own);
    copy.cache(fresh);
    if (copy.dropIfRenamed(fresh)) subscription.join();
    // A new grant may show earlier messages, and the content of their edits. The join's reply tells.
    const { since = 1 } = copy.meta;
    // A restored grant has no item, so the next one may have the offset `since`.
    const known = Math.min(since + 1, copy.joinedAt);
    const grants = fresh.filter(({ kind, user }) => kind === "grant" && user === host.account.user);
    if (since > 1 && grants.some(({ offset }) => offset >= known)) subscription.join();
    // It may allow pages that were refused.
    if (grants.length > 0) for (const window of this.#windows.active) window.retry();
    subscription.catchUp();
  }

  presence(push: Presence): void {
    this.subscription.marks.members = push.count ?? 0;
    this.#people.push(push);
  }

  signal(signal: Signal): void {
    if (signal.from === this.host.connection.state.getSnapshot().user) return;
    for (const listener of [...this.#signalListeners]) guard(() => listener(signal));
  }

  /** An own message or edit was stored. Returns entries to save. */
  stored(group: Group, first: number): readonly Entry[] {
    const { subscription } = this;
    // The message has created the room, or found a new one.
    if (subscription.status === "deleted") subscription.join();
    // Programs that only send messages need no copies.
    return subscription.isFollowed && !subscription.isRevoked && subscription.status !== "deleted" ? this.copy.stored(group, first) : [];
  }

  /** Marks messages up to `offset` as read. `isOwn` is false if another tab did. */
  markRead(offset: number, isOwn = true): void {
    const { copy } = this;
    if (offset <= copy.meta.read) return;
    copy.meta = { ...copy.meta, read: offset };
    this.changed();
    if (isOwn) {
      this.host.read(offset, copy.meta.life);
      copy.save({ isReadUnsent: true });
      this.subscription.marks.commit();
    }
    this.host.summarize();
  }

  /** A room that is shown needs a full first page and its summary. The watch lasts as long as the subscription. */
  #serveReaders(): void {
    const { name, subscription, copy, host } = this;
    if (!subscription.isJoined || subscription.skipsItems) {
      this.#watchedAt = undefined;
      host.summaries.unwatch(name, "room");
    } else if (!isFollowedByClient(name, host.account.user)) {
      if (this.#watchedAt !== copy.resets && (this.#readers > 0 || host.summaries.isInInbox(name))) {
        this.#watchedAt = copy.resets;
        host.summaries.watch(name, "room");
      }
      if (this.#readers > 0 && subscription.isLive && copy.log.start !== undefined) void this.#older.fill();
    }
  }

  #view(name: string, args: Json | undefined): View {
    const ref = { room: this.name, view: name, ...(args !== undefined && { args }) };
    // Its `this` also keeps the room alive for a program that has only the view.
    const use = (used: boolean) => {
      this.host.hold(used);
      if (used) this.#views.used.add(view);
      else this.#views.used.delete(view);
    };
    const view = this.#views.open(keyOf(name, args), () => new View(ref, this.host.connection, this.host.known, use));
    return view;
  }

  #watchAgain(): void {
    for (const view of this.#views.values()) void view.watch();
  }

  #send(data: readonly T[], options: SendOptions | undefined): readonly string[] {
    const messages = toMessages(data, options);
    return messages.length === 0 ? [] : this.#queue(messages, undefined, options);
  }

  #queue(messages: Draft["messages"], allowGaps?: boolean, options?: SendOptions): readonly string[] {
    const files = toInputs(options, this.host.connection.platform.files);
    const together = this.options.together ?? false;
    return this.host.attachments.send(this.name, { messages, life: this.subscription.life, together, allowGaps }, files);
  }

  #enter(): Unsubscribe {
    this.#entered++;
    this.subscription.use(true);
    let isIn = true;
    return () => {
      if (!isIn) return;
      isIn = false;
      this.#entered--;
      // While the room is still used: an unused one stays joined for a moment.
      this.subscription.reviewPresence();
      this.subscription.use(false);
    };
  }

  #onSignal(listener: (signal: Signal) => void): Unsubscribe {
    const entry = (signal: Signal) => listener(signal);
    this.#signalListeners.add(entry);
    this.subscription.use(true);
    return () => {
      if (this.#signalListeners.delete(entry)) this.subscription.use(false);
    };
  }

  #snapshot(): RoomSnapshot<T> {
    const { log, restored } = this.copy;
    const { status, error, owner, isRevoked } = this.subscription;
    const own = this.copy.undelivered();
    const items = withChanges(this.copy.itemsWith(own.items), own.acked, own.unsent);
    const accessChanges = log.accessChanges();
    return {
      status: status === "live" && this.#older.isFilling ? (items.length > 0 ? "stale" : "loading") : status,
      items,
      messages: items.filter((item) => item.kind === "message"),
      ...(accessChanges.length > 0 && { accessChanges }),
      ...(isRevoked && { revoked: true }),
      ...(restored && { restored }),
      hasOlder: this.#older.hasMore,
      loadingOlder: this.#older.isLoading,
      unread: this.copy.unread,
      read: this.copy.position,
      ...(error && { error }),
      ...(owner !== undefined && { owner }),
    };
  }
}

function keyOf(view: string, args: Json | undefined): string {
  return JSON.stringify([view, args]);
}
