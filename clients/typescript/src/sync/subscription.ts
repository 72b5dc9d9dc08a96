/** Keeps a room joined while something uses it, across reconnects, changes of owner and restores. Decides the room's status. */

import { background, LEAVE_MS, pause, recheckDelay } from "../base/time.js";
import { RoomkeeperError } from "../types/errors.js";
import type { RoomSnapshot } from "../types/room.js";
import { continuationOf, currentOf } from "../wire/lineage.js";
import {
  type From,
  isFollowedByClient,
  isGone,
  isNoGrant,
  isUnknown,
  type JoinOk,
  type Life,
  READER,
  roomDeleted,
} from "../wire/protocol.js";
import type { RoomCopy } from "./copy.js";
import type { RoomHost } from "./host.js";
import { ReadMarks } from "./marks.js";

/** If more messages are missing after an absence, start with the newest page. */
const CATCH_UP_MAX = 1_000;

/** Whether the application shows the members, and whether the user is one. */
interface PresenceUse {
  readonly isShown: boolean;
  readonly isMember: boolean;
}

/** The rest of the room. */
export interface Subscriber {
  presence: () => PresenceUse;
  /** Whether the application reads the room's messages, or only needs presence and signals. */
  isRead: () => boolean;
  changed: () => void;
  /** The room was deleted, or the user has lost it. */
  ended: (error: RoomkeeperError) => void;
  /** The views have ended with the subscription. */
  watchAgain: () => void;
}

type Start = Exclude<From, string> | "latest";

export class Subscription<T> {
  readonly marks: ReadMarks<T>;
  status: RoomSnapshot["status"] = "idle";
  error: RoomkeeperError | undefined;
  owner: number | undefined;
  isJoined = false;
  /** Whether pushed items belong to the copy. Those of a life that has ended may still arrive. */
  isReceiving = false;
  /** Whether the last join asked only for presence and signals. */
  skipsItems = false;
  /** The room's newest offset at such a join. */
  skippedUpTo = 0;
  /** Whether the user has no grant. The room then joins after each notice, and now and then. */
  isRevoked = false;
  /** Until `rejoin`, commands name the deleted life, so that they reach a restored room but no other successor. */
  deletedLife: Life | undefined;
  /** Whether the application has called `rejoin` since the last deletion. */
  hasRejoined = false;
  /** Offset of the newest message that the join will deliver; 0 if there is none. */
  #head = 0;
  /** Whether the application has called `rejoin`, and no join has been answered since. */
  #isRejoining = false;
  /** Counts the notices. One may overtake the refusal of a join. */
  #notices = 0;
  /** Number of reasons to stay joined. */
  #uses = 0;
  #leaveTimer: ReturnType<typeof setTimeout> | undefined;
  #recheckTimer: ReturnType<typeof setTimeout> | undefined;
  #rechecks = 0;
  /** What the last join has asked for. */
  #asked: PresenceUse | undefined;
  #joining: Promise<void> | undefined;
  /** Number of the current join; the results of earlier ones are ignored. */
  #joins = 0;

  constructor(
    private readonly room: string,
    private readonly copy: RoomCopy<T>,
    private readonly host: RoomHost,
    private readonly subscriber: Subscriber,
  ) {
    this.marks = new ReadMarks(room, copy, host);
  }

  get isUsed(): boolean {
    return this.#uses > 0;
  }

  /** Whether something uses the room, and its joins keep the copy current. */
  get isFollowed(): boolean {
    return this.isUsed && !this.skipsItems;
  }

  /** Whether the copy is current. */
  get isLive(): boolean {
    return this.isJoined && !this.skipsItems && this.status === "live";
  }

  /** The life that joins and new messages name. */
  get life(): Life | undefined {
    const { life, current } = this.copy.meta;
    return this.deletedLife ?? current ?? (life === undefined ? undefined : { life });
  }

  /** Counts the reasons to stay joined. */
  use(used: boolean): void {
    this.#uses += used ? 1 : -1;
    this.host.hold(used);
    clearTimeout(this.#leaveTimer);
    if (this.#uses === 0) this.#leaveTimer = background(() => this.#leave(), LEAVE_MS);
    else if (this.#uses === 1 && used && !this.isJoined) this.join();
    else this.reviewPresence();
  }

  /** Joins again if the application wants another presence than the last join has asked for. Each reply to a join checks that too. */
  reviewPresence(): void {
    const { isShown, isMember } = this.subscriber.presence();
    if (this.isJoined && (isShown !== this.#asked?.isShown || isMember !== this.#asked.isMember)) this.join();
  }

  /** Joins, or joins again, if something uses the room. A recheck shows the last refusal until it succeeds. */
  join({ isRecheck } = { isRecheck: false }): void {
    if (!this.isUsed) return;
    const joining = this.#tryJoin(isRecheck).finally(() => {
      if (this.#joining === joining) this.#joining = undefined;
    });
    this.#joining = joining;
  }

  /** The application reads the messages, which a join for presence and signals does not deliver. */
  needItems(): void {
    if (this.skipsItems) this.join();
  }

  /** Resolves when no join is in progress. */
  async joined(): Promise<void> {
    while (this.#joining) await this.#joining;
  }

  /** Joins the room that has this name now. It creates one only in place of an open room. */
  rejoin(): void {
    if (this.status !== "deleted" && this.status !== "failed" && this.deletedLife === undefined) return;
    this.reset();
    this.#isRejoining = true;
    this.join();
  }

  /** Forgets why the last join has failed. */
  reset(): void {
    this.#end();
    this.deletedLife = undefined;
    this.#show("idle");
  }

  offline(): void {
    this.#interrupt();
    if (this.status === "live") this.#show("stale");
  }

  close(): void {
    clearTimeout(this.#leaveTimer);
    this.#interrupt();
  }

  /** The subscription continues under another owner. */
  resumed(owner: number): void {
    this.owner = owner;
    this.subscriber.changed();
  }

  /** The node has ended the subscription and the views. */
  async moved(retryAfterMs = 0): Promise<void> {
    // The answer to a join may have arrived in the same packet, and is handled after this. Its subscription has ended too.
    const wasJoined = this.isJoined || this.#joining !== undefined;
    if (wasJoined) this.offline();
    this.subscriber.changed();
    const join = this.#joins;
    await pause(Math.random() * retryAfterMs);
    this.subscriber.watchAgain();
    if (wasJoined && join === this.#joins) this.join();
  }

  /** The joined life has ended. The next join tells whether another one continues it. */
  lifeEnded(life: string): void {
    // The outbox has found the continuation first.
    if (life !== this.life?.life && this.isUsed) return;
    this.offline();
    // Until then, the server takes all commands as meant for that life.
    this.#sendLeave();
    if (this.isUsed) this.join();
    else this.host.forget();
  }

  /** Moves to this life if it continues the room's own. Returns whether it does. */
  continueIn(current: Life | undefined): boolean {
    const continuation = continuationOf(this.life, current);
    if (!continuation) return false;
    this.#end();
    this.deletedLife = undefined;
    this.copy.restore(continuation);
    this.#show("idle");
    this.join();
    this.subscriber.watchAgain();
    return true;
  }

  deleted(): void {
    this.#end();
    if (this.status === "deleted") return;
    const error = roomDeleted();
    this.hasRejoined = false;
    this.deletedLife = this.life;
    this.#rechecks = 0;
    this.copy.end({ isOpen: !this.host.known.mayBePrivate(this.room) });
    this.subscriber.ended(error);
    this.subscriber.watchAgain();
    this.host.outdated();
    this.host.searches.remove(this.room);
    this.host.downloads.remove(this.room);
    this.#show("deleted", error);
  }

  /** The user has no grant: forgets the room. The outbox stays, and the server refuses its entries. */
  revoked(error: RoomkeeperError): void {
    this.#end({ isRevoked: this.isUsed });
    this.deletedLife = undefined;
    this.copy.end({ isOpen: false });
    this.subscriber.ended(error);
    if (this.isUsed) this.#show("failed", error);
    else this.#show("idle");
    this.#recheckLater();
  }

  /** The user's grants have changed. */
  regranted(): void {
    this.#notices++;
    if (this.isRevoked || this.status === "deleted") this.join();
  }

  /** The room is live when the messages that were there before the join have arrived. */
  catchUp(): void {
    if (this.isJoined && (this.status !== "live" || this.error) && (this.copy.log.last ?? 0) >= this.#head) this.#show("live");
    this.host.summarize();
  }

  /** Shows the stored messages, then joins; repeats that until it succeeds or is refused. */
  async #tryJoin(isRecheck: boolean): Promise<void> {
    const { copy, host } = this;
    if (this.skipsItems && this.subscriber.isRead()) {
      this.skipsItems = false;
      this.offline();
    }
    clearTimeout(this.#recheckTimer);
    const join = ++this.#joins;
    const isOver = () => join !== this.#joins;
    if (this.status !== "live" && this.status !== "deleted" && !this.isRevoked && !isRecheck)
      this.#show(copy.log.last === undefined ? "loading" : "stale");
    await copy.loaded();
    if (!isOver() && this.status === "loading" && copy.log.last !== undefined) this.#show("stale");
    const retry = host.connection.retrying({ kind: "read", room: this.room, isOver });
    while (!isOver() && host.connection.isOnline) {
      const notices = this.#notices;
      try {
        const last = copy.isIncomplete ? undefined : copy.log.resumeAfter(CATCH_UP_MAX);
        const from = last === undefined ? { last: copy.page } : { offset: last + 1 };
        this.skipsItems = !this.subscriber.isRead();
        return await retry.track(this.#ask(this.skipsItems ? "latest" : from, isOver));
      } catch (error) {
        if (isOver() || !(error instanceof RoomkeeperError)) return;
        if (isNoGrant(error) && notices !== this.#notices) continue;
        if (!isUnknown(error) && !error.retry) return this.#refused(error);
        // The failed join may have ended the subscription that it was to replace.
        if (this.status !== "deleted" && !isRecheck) this.#show(this.status === "live" ? "stale" : this.status, error);
        await retry.wait(error);
      }
    }
  }

  #refused(error: RoomkeeperError): void {
    if (this.continueIn(currentOf(error))) return;
    const isRepeated = this.status === "failed" && this.error?.message === error.message;
    if (isRepeated) this.#recheckLater();
    else if (isNoGrant(error)) this.host.revoked(error);
    else if (!isGone(error) || (this.life === undefined && this.#mayCreate)) {
      this.#isRejoining = false;
      this.#show("failed", error);
      // A bad request stays bad, and a renewed token joins by itself.
      if (error.code !== "bad_request" && error.code !== "forbidden") this.#recheckLater();
    } else {
      this.deleted();
      if (this.#mayCreate) this.rejoin();
      // Also if another room has the name: an undelete or a restore may replace it.
      else this.#recheckLater();
    }
  }

  #recheckLater(): void {
    if (this.isUsed) this.#recheckTimer = background(() => this.join({ isRecheck: true }), recheckDelay(this.#rechecks++));
  }

  /** Of the joins that the client repeats by itself, only those of the user's notices and blocks create rooms: nobody else reads them. */
  get #mayCreate(): boolean {
    const { known, account } = this.host;
    if (this.#isRejoining && !known.mayBePrivate(this.room)) return true;
    return !known.has(this.room) || isFollowedByClient(this.room, account.user);
  }

  async #ask(from: Start, isOver: () => boolean): Promise<void> {
    const { copy, room } = this;
    const life = this.life?.life;
    const { connection, known } = this.host;
    this.#asked = this.subscriber.presence();
    const { isShown, isMember } = this.#asked;
    const presence = isShown ? { presence: true } : isMember ? {} : { presence: false };
    let ok: JoinOk;
    try {
      // Taken at once: messages may arrive before a promise goes on.
      const begin = (ok: JoinOk) => [life, ok.life].includes(this.life?.life) && this.#begin(ok, from);
      const fields = { room, from, ...presence, consumer: READER, ...(from === "latest" && { skip_items: true }) };
      const join = (life: string | undefined) => connection.request("join", { ...fields, life }, begin);
      ok = await (life === undefined && !this.#mayCreate ? known.ifExists(room, join) : join(life));
    } catch (error) {
      // The next message was trimmed, or the server's log is shorter than ours: start over with the newest page.
      const isBehind = error instanceof RoomkeeperError && (error.code === "trimmed" || error.code === "bad_request");
      if (!isBehind || !isResumed(from) || isOver()) throw error;
      copy.isIncomplete ||= error.code === "bad_request";
      return this.#ask({ last: copy.page }, isOver);
    }
    if (isOver()) {
      if (!this.isUsed) this.#sendLeave();
      return;
    }
    if (isResumed(from) && (copy.isIncomplete || ok.next - ok.from > CATCH_UP_MAX)) return this.#ask({ last: copy.page }, isOver);
    this.isJoined = true;
    this.owner = ok.owner;
    this.#head = ok.from < ok.next ? ok.next - 1 : 0;
    this.marks.members = ok.members ?? 0;
    if (isShown && !this.subscriber.presence().isMember)
      connection.request("heartbeat", { rooms: { [room]: { here: false } } }).catch(ignoreOffline);
    if (copy.meta.read > (ok.committed ?? 0)) this.marks.commit();
    else if (copy.meta.isReadUnsent) copy.save({ isReadUnsent: undefined });
    this.subscriber.changed();
    this.catchUp();
    this.reviewPresence();
  }

  #begin(ok: JoinOk, from: Start): void {
    if (this.isRevoked || this.status === "deleted" || this.status === "failed") this.#show("loading");
    this.#rechecks = 0;
    this.#setRevoked(false);
    const isUndeleted = this.deletedLife?.life === ok.life;
    this.deletedLife = undefined;
    this.#isRejoining = false;
    if (isUndeleted) {
      this.host.outdated();
      this.subscriber.watchAgain();
    }
    if (from === "latest") {
      this.isReceiving = false;
      this.skippedUpTo = ok.from - 1;
      this.copy.identify(ok);
      return;
    }
    this.copy.isIncomplete ||= this.copy.differsFrom(ok);
    // An incomplete log is replaced by the newest page.
    this.isReceiving = !this.copy.isIncomplete || "last" in from;
    if (this.isReceiving) this.copy.begin(ok);
  }

  #leave(): void {
    this.marks.flush();
    if (this.isJoined) this.#sendLeave();
    this.#interrupt();
    this.#setRevoked(false);
    this.#show("idle");
  }

  #sendLeave(): void {
    this.host.connection.request("leave", { room: this.room }).catch(ignoreOffline);
  }

  /** Abandons the current join. */
  #interrupt(): void {
    this.#joins++;
    this.isJoined = false;
    clearTimeout(this.#recheckTimer);
  }

  /** Abandons the current join, and ignores what it still delivers. */
  #end({ isRevoked } = { isRevoked: false }): void {
    this.#interrupt();
    this.#setRevoked(isRevoked);
    this.isReceiving = false;
    this.#isRejoining = false;
    this.owner = undefined;
  }

  #setRevoked(isRevoked: boolean): void {
    if (this.isRevoked === isRevoked) return;
    this.isRevoked = isRevoked;
    this.host.notices.use(isRevoked);
  }

  #show(status: RoomSnapshot["status"], error?: RoomkeeperError): void {
    this.status = status;
    this.error = error;
    this.subscriber.changed();
  }
}

function isResumed(from: Start): boolean {
  return from !== "latest" && "offset" in from;
}

function ignoreOffline(): void {
  // The server drops the subscription with the connection.
}
