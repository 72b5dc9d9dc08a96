/** Publishes the queue: for each room in order, with one publish in flight. */
import { amend } from "./amend.js";
import { closed, unsupported } from "./connection.js";
import type { Connection } from "./connection.js";
import { RoomkeeperError } from "./errors.js";
import { Uploads, withNewUploads } from "./files/uploads.js";
import { isIdle, isPart, NEEDS } from "./group.js";
import type { Group } from "./group.js";
import type { KnownRooms } from "./known.js";
import { continuationOf, currentOf } from "./lineage.js";
import { errorOf } from "./queue.js";
import type { Draft, Queue } from "./queue.js";
import type { Tabs } from "./tabs.js";
import type { Json, Outbox } from "./types.js";
import { uuid } from "./uuid.js";
import { type Commands, isNoGrant, isUnknown, type Life, type NewMessage, ServerError } from "./wire.js";

/** Size limit for several groups in one publish. A slow link must be able to send it before the heartbeat times out. */
const PUBLISH_BYTES_MAX = 65_536;
const MINUTE = 60_000;
/**
 * The server remembers the id of a message as long as it keeps the message, and for at least 7 days; in rooms that trim millions
 * of messages, for at least an hour. These limits leave some margin.
 */
const REMEMBERED_MS = 6 * 24 * 60 * MINUTE;
const REMEMBERED_BUSY_MS = 45 * MINUTE;
const BUSY_ROOM = 1_000_000;
/** How long to wait for an answer that another tab has to pass on. */
const ANSWER_MS = 2_000;
/** Errors that concern the whole publish, not one of its messages. */
const OF_ALL = ["unauthorized", "forbidden", "not_found", "recreated"];

/** What the room's app answered to the first message of groups, by id. `undefined`: the reply was lost. */
export type Answers = readonly (readonly [id: string, answer: Json | undefined])[];

export interface DeliveryHost {
  /** After a publish with an unknown result, the server refuses further ones until the client joins or leaves the room. */
  recover: (room: string) => Promise<void>;
  /** The user's grant did not allow a publish. */
  noGrant: (room: string) => void;
  /** The server has said that this message is redacted. */
  redacted: (room: string, id: string) => void;
  /** Another life continues the room's life `former`. */
  restored: (room: string, former: string, current: Life) => void;
  /** The life of a room that shows `deleted`. */
  deletedLife: (room: string) => Life | undefined;
  /** Whether the application has chosen the room that has this name now. A reload joins it without asking. */
  hasRejoined: (room: string) => boolean;
  /** Asks the sending tab to discard a group. */
  discardElsewhere: (id: string) => Promise<boolean>;
}

export class Delivery {
  readonly #busy = new Set<string>();
  /** The rooms that have stored a message of this client. It may know nothing else of them. */
  readonly reached = new Set<string>();
  /** New groups that are not on disk yet. Those of one task are written together. */
  #unsaved: Group[] = [];
  /** Who waits for an answer, by message. */
  readonly #asked = new Map<string, (answer: Json | undefined) => void>();
  /** Resolves when all groups that were sent so far are on disk. */
  saved = Promise.resolve();
  readonly uploads: Uploads;

  constructor(
    private readonly queue: Queue,
    private readonly connection: Connection,
    private readonly rooms: KnownRooms,
    private readonly tabs: Tabs,
    private readonly host: DeliveryHost,
  ) {
    this.uploads = new Uploads(queue, connection, {
      canSend: () => this.#canSend(),
      inLife: (group, request) => this.#inLife(group.room, [group], request),
      uploaded: (room) => this.pump(room),
      refused: async (group, error) => {
        if (group.life !== undefined && (await this.#continues(group.room, group.life, error))) return;
        if (isNoGrant(error)) host.noGrant(group.room);
        await this.#end([group], "refused", error);
      },
    });
  }

  readonly api: Outbox = {
    subscribe: (listener) => this.queue.store.subscribe(listener),
    getSnapshot: () => this.queue.store.getSnapshot(),
    retry: (id) => {
      const parts = this.#failedParts(this.queue.together(id).filter((group) => group.ended));
      if (parts.length === 0) this.#retry(id);
      for (const part of parts) this.#retry(part.id);
    },
    discard: (id) => this.discard(id),
    drained: () => this.#drained(),
  };

  /** Queues messages as one group; returns their ids. */
  send(room: string, draft: Draft): readonly string[] {
    if (this.connection.isClosed) throw closed();
    const needsRoom = draft.needsRoom || this.rooms.mayBePrivate(room) || (this.reached.has(room) && !this.connection.isOnline);
    const group = this.queue.add(room, { ...draft, needsRoom, privateLife: draft.privateLife ?? this.rooms.privateLife(room) });
    if (this.#unsaved.push(group) === 1) this.saved = this.#flush();
    if (draft.action && this.queue.isLoaded) this.#amend(room);
    return group.messages.map((message) => message.id);
  }

  /** Refuses the edits and parts of redacted messages, and removes their content. */
  redact(room: string, ids: ReadonlySet<string>): void {
    const isDone = ({ ended, messages }: Group) => ended?.code === "gone" && messages[0]!.data === null;
    const groups = this.queue.referring(room, ids).filter((group) => (group.action === "edit" || isPart(group)) && !isDone(group));
    if (groups.length > 0) void this.#end(groups.map(emptied), "refused", new RoomkeeperError("gone", "the message was redacted", false));
  }

  /** The answer of the room's app to a message that was just queued. */
  async answer(id: string): Promise<Json> {
    const told = new Promise<Json | undefined>((resolve) => this.#asked.set(id, resolve));
    try {
      const group = await this.#stored(id);
      // The room may deliver the message before the publish is answered.
      const late = setTimeout(() => this.hear([[id, undefined]]), ANSWER_MS);
      const answer = await told;
      clearTimeout(late);
      return answer === undefined ? await this.#askAgain(group) : answer;
    } finally {
      this.#asked.delete(id);
    }
  }

  /** Hands answers to those who wait for them. */
  hear(answers: Answers): void {
    for (const [id, answer] of answers) this.#asked.get(id)?.(answer);
  }

  /** Publishes a message without the outbox. Returns false if the room has another one with its id. */
  async claim(room: string, message: NewMessage, life: string | undefined): Promise<boolean> {
    const publish = async (life?: string) => {
      for (const [feature, needsIt] of NEEDS) if (needsIt({ messages: [message] })) this.connection.require(feature);
      return this.connection.request("publish", { room, life, messages: [message] });
    };
    try {
      await this.#repeat(room, this.queue.user, () => (life ? publish(life) : this.rooms.ifExists(room, publish, this.rooms.privateLife(room))));
      return true;
    } catch (error) {
      if (error instanceof ServerError && error.code === "conflict") return false;
      throw error;
    }
  }

  /** The reply was lost. The room knows the message, so publishing it again only returns the answer. */
  async #askAgain({ room, messages, user }: Group): Promise<Json> {
    // No room expects offset 2^53 - 1, so a new room of that name does not store it.
    const fields = { room, messages: [...messages], expect: Number.MAX_SAFE_INTEGER };
    const publish = (life?: string) => this.connection.request("publish", { ...fields, life });
    const { answers } = await this.#repeat(room, user, () => this.rooms.ifExists(room, publish));
    return answers?.[0] ?? null;
  }

  /** Repeats a publish that is not in the queue until its result is known. */
  async #repeat<T>(room: string, user: string | undefined, publish: () => Promise<T>): Promise<T> {
    const retry = this.connection.retrying({ kind: "write", room });
    for (;;) {
      user ??= this.queue.user;
      if (user !== this.queue.user) throw otherUser();
      if (this.connection.failure) throw this.connection.failure;
      try {
        return await retry.track(publish());
      } catch (error) {
        if (!isUnknown(error) && (error as RoomkeeperError).code !== "rate_limited") throw error;
        await retry.wait(error);
        if (this.connection.isOnline && isUnknown(error)) await this.host.recover(room);
      }
    }
  }

  /** Resolves when the server has stored a group. */
  #stored(id: string): Promise<Group> {
    let last = this.queue.get(id)!;
    return new Promise((resolve, reject) => {
      const look = () => {
        const group = this.queue.get(id);
        last = group ?? last;
        const { failure, isClosed } = this.connection;
        if (group && !group.ended && !isClosed && !failure) return;
        stop();
        if (isClosed) reject(closed());
        else if (group) reject(group.ended ? errorOf(group.ended) : failure);
        else if (last.user !== this.queue.user) reject(otherUser());
        // Only a group that was never tried can be discarded.
        else if (last.tried === undefined) reject(new RoomkeeperError("client_closed", "the message was discarded", false));
        else resolve(last);
      };
      const stop = this.queue.store.subscribe(look);
    });
  }

  /** Sends the queues of all rooms. */
  resume(): void {
    for (const room of this.queue.rooms()) this.pump(room);
    this.uploads.update();
  }

  /** Sending was interrupted. If a room disappears before it resumes, the waiting groups must not create it again. */
  interrupted(rooms = this.queue.rooms()): void {
    const waiting = rooms.filter((room) => this.reached.has(room)).flatMap((room) => this.queue.waiting(room));
    const unbound = waiting.filter((group) => group.life === undefined && !group.needsRoom);
    if (unbound.length > 0) void this.queue.save(unbound.map((group) => ({ ...group, needsRoom: true })));
  }

  /** Starts sending a room's queue, unless that is in progress. */
  pump(room: string): void {
    if (this.#busy.has(room) || !this.#canSend()) return;
    this.#busy.add(room);
    void this.#drain(room).finally(() => {
      this.#busy.delete(room);
      // Groups that were added after the last look at the queue.
      if (this.#canSend() && this.#sendable(room).length > 0) this.pump(room);
    });
  }

  /** Deletes a message with its group and those together with it, unless an attempt may have stored them. */
  async discard(id: string): Promise<boolean> {
    const groups = this.queue.together(id);
    if (groups.length === 0) return false;
    if (!groups[0]!.ended) {
      // The sending tab knows a group only once it is saved.
      if (!this.tabs.isLeading && this.connection.isOnline) return this.saved.then(() => this.host.discardElsewhere(id));
      if (groups.some((group) => group.tried !== undefined || this.queue.isSending(group))) return false;
    }
    const ids = new Set(groups.flatMap((group) => group.messages.map((message) => message.id)));
    const changes = this.queue.referring(groups[0]!.room, ids).filter((group) => (group.action || isPart(group)) && isIdle(group));
    await Promise.all([this.queue.discard([...groups, ...changes]), this.queue.closeGaps(groups)]);
    return true;
  }

  /** The refused and uncertain parts of the streams that these groups of one room continue, in order. */
  #failedParts(groups: readonly Group[]): Group[] {
    const streams = new Set(groups.filter(isPart).map(streamOf));
    return streams.size === 0 ? [] : this.queue.referring(groups[0]!.room, streams).filter((group) => group.ended && isPart(group));
  }

  #retry(id: string): void {
    const groups = this.queue.together(id);
    if (!groups[0]?.ended) return;
    const { ended, tried, life: former, privateLife: writtenFor, together, ...first } = groups[0];
    const { room, action } = first;
    const messages = groups.flatMap((group) => group.messages);
    // What was written for a private room reaches its successor only after `rejoin`.
    const life = this.rooms.mayBePrivate(room) ? this.host.deletedLife(room) : undefined;
    const privateLife = this.host.hasRejoined(room) ? undefined : writtenFor;
    const needsRoom = former !== undefined || first.needsRoom === true || ended.state === "uncertain" || this.reached.has(room);
    // Such a refusal says nothing about earlier attempts, so the server has to recognize the ids.
    if ((tried !== undefined || (first.bytes && first.mayBeStored)) && OF_ALL.includes(ended.code)) {
      if (this.connection.isClosed) throw closed();
      const bound = life && { life: life.life, created: life.created };
      const again = { ...first, messages, order: uuid(), mayBeStored: true as const, privateLife, ...bound, ...(needsRoom && { needsRoom }) };
      void Promise.all([this.queue.save([again]), this.queue.remove(groups.slice(1))]).then(() => {
        this.pump(room);
        this.tabs.nudge();
      });
      return;
    }
    // `pictures` names files by their ids: with new ones, the originals would be uploaded.
    const mayBeAttached = first.bytes && !first.pictures && (ended.state === "uncertain" || ended.code === "conflict");
    const content = mayBeAttached ? withNewUploads(first) : { messages, bytes: first.bytes };
    const { extraSize, pictures } = first;
    const ids = this.send(room, { ...content, extraSize, pictures, action, life, needsRoom, privateLife });
    if (first.candidates) this.queue.bytes.sign(this.queue.get(ids[0]!)!);
    void this.queue.remove(groups);
    // Edits and replies follow their target to its new id.
    const renamed = new Map(messages.map(({ id }, at) => [id, ids[at]!]));
    const follow = (message: Group["messages"][number]) => {
      const ref = renamed.get(message.ref ?? "");
      return ref === undefined ? message : { ...message, ref };
    };
    const followers = this.queue.referring(room, renamed).filter(isIdle);
    if (followers.length > 0) void this.queue.save(followers.map((group) => ({ ...group, messages: group.messages.map(follow) })));
  }

  async #drained(): Promise<void> {
    await this.queue.loaded;
    return new Promise((resolve, reject) => {
      const look = () => {
        const { failure, isClosed } = this.connection;
        if (this.queue.isDrained) resolve();
        else if (isClosed || (failure && this.queue.isLoaded)) reject(failure ?? closed());
        else return;
        stop();
      };
      const stop = this.queue.store.subscribe(look);
      look();
    });
  }

  #amend(room: string): void {
    void amend(this.queue, room, this.tabs.isExclusive);
  }

  /** The waiting groups of a room that need no upload first, in order. */
  #sendable(room: string): Group[] {
    return this.uploads.sendable(this.queue.waiting(room));
  }

  /** Runs a request with the life that these groups are meant for. */
  #inLife<T>(room: string, groups: readonly Group[], request: (life?: string) => Promise<T>): Promise<T> {
    const life = known("life", groups);
    const privateLife = known("privateLife", groups) ?? this.rooms.privateLife(room);
    const needsRoom = privateLife !== undefined || groups.some(({ id }) => this.queue.get(id)?.needsRoom);
    return life === undefined && needsRoom ? this.rooms.ifExists(room, request, privateLife) : request(life);
  }

  #canSend(): boolean {
    return this.connection.isOnline && this.tabs.isLeading && this.queue.isLoaded;
  }

  /** Writes new groups to disk. Those that can be published immediately get their `tried` in the same write. */
  async #flush(): Promise<void> {
    // Their place is behind what is there.
    await this.queue.loaded;
    const rooms = [...new Set(this.#unsaved.map((group) => group.room))];
    const changed = new Set(this.#unsaved.filter((group) => group.action).map((group) => group.room));
    for (const room of changed) this.#amend(room);
    // As they are now: an attempt may have begun since.
    const groups = new Set(this.#unsaved.flatMap((group) => this.queue.get(group.id) ?? []));
    this.#unsaved = [];
    const isNext = (room: string) => !this.#busy.has(room) && this.#sendable(room).every((group) => groups.has(group));
    const ready = new Set(this.#canSend() ? rooms.filter(isNext) : []);
    const tried = this.connection.now();
    await this.queue.save([...groups].map((group) => (ready.has(group.room) && !group.withFiles ? { ...group, tried } : group)));
    for (const room of rooms) this.pump(room);
    for (const room of changed) void this.tabs.whileNobodySends(() => amend(this.queue, room, true));
    this.tabs.nudge();
  }

  async #drain(room: string): Promise<void> {
    while (this.#canSend()) {
      this.#amend(room);
      let batch = this.#nextBatch(room);
      if (batch.length === 0) return;
      const missing = NEEDS.find(([feature, needsIt]) => !this.connection.has(feature) && batch.some(needsIt));
      if (missing) {
        const [feature, needsIt] = missing;
        await this.#end(batch.some((group) => group.together) ? batch : batch.filter(needsIt), "refused", unsupported(feature));
        continue;
      }
      const { tried } = batch[0]!;
      if (tried === undefined) {
        const now = this.connection.now();
        batch = batch.map((group) => ({ ...group, tried: now }));
        await this.queue.save(batch);
      } else if (await this.#isForgotten(room, batch, tried)) {
        const message = "it may have been stored some time ago; the server does not remember";
        await this.#end(batch, "uncertain", new RoomkeeperError("timeout", message, false));
        continue;
      }
      this.queue.mark(batch, true);
      await this.#publish(room, batch).finally(() => this.queue.mark(batch, false));
    }
  }

  /** Chooses the groups of the next publish: those of an earlier attempt, or as many new ones as fit. */
  #nextBatch(room: string): Group[] {
    const { max_batch } = this.connection.limits;
    const batch: Group[] = [];
    let count = 0;
    let bytes = 0;
    for (const group of this.#sendable(room)) {
      count += group.messages.length;
      bytes += new TextEncoder().encode(JSON.stringify(group.messages)).length;
      const isOther = batch[0]?.tried !== group.tried || differ("life", batch, group) || differ("user", batch, group);
      const isFull = !group.together && (count > max_batch || bytes > PUBLISH_BYTES_MAX);
      // A change goes alone, as does a message with files: `forbidden` and `not_found` then concern only its own target or uploads.
      const isAlone = ({ action, bytes }: Group) => action ?? bytes;
      if (batch.length > 0 && (isOther || isFull || isAlone(group) || isAlone(batch[0]!))) break;
      batch.push(group);
    }
    return batch;
  }

  /** Publishes groups, and repeats that until the result is known or the connection is lost. */
  async #publish(room: string, groups: readonly Group[]): Promise<void> {
    // A discard may have renumbered the parts since their batch was formed.
    groups = groups.map((group) => (isPart(group) && this.queue.get(group.id)) || group);
    // A stream with a gap would pass for a whole one.
    const [gap] = this.#failedParts(groups.filter((group) => !group.allowGaps));
    if (gap) {
      const isBehindGap = (group: Group) => isPart(group) && streamOf(group) === streamOf(gap);
      await this.#end(groups.filter(isBehindGap), gap.ended!.state, errorOf(gap.ended!));
      const others = groups.filter((group) => !isBehindGap(group));
      return others.length > 0 ? this.#publish(room, others) : undefined;
    }
    const [life, user] = [known("life", groups), known("user", groups)];
    const messages = groups.flatMap((group) => group.messages);
    const action = groups[0]!.action ?? "publish";
    const delivered = this.#delivered(groups);
    const retry = this.connection.retrying({ kind: "write", room });
    while (this.connection.isOnline) {
      // Before each attempt: another user may have connected since the last one. Then the groups have left the queue, and wait on disk.
      if (user !== this.connection.state.getSnapshot().user) return this.#end(groups, "refused", otherUser());
      try {
        const sent = action === "redact" ? messages.map(({ data, ...message }) => message) : messages;
        const request = (life: string | undefined) =>
          this.connection.request(action, { room, messages: sent, life }, ({ answers = [] }) => this.#answered(groups, answers));
        const reply = this.#inLife(room, groups, request);
        const { offsets } = (await Promise.race([retry.track(reply), delivered])) ?? {};
        if (!offsets) return void reply.catch(() => this.#answered(groups));
        let at = 0;
        const stored = groups.map((group) => {
          const offset = offsets[at]!;
          at += group.messages.length;
          return [group, offset] as const;
        });
        return await this.queue.stored(stored);
      } catch (error) {
        if (!(error instanceof RoomkeeperError)) throw error;
        if (!this.connection.isOnline) return;
        if (life !== undefined && (await this.#continues(room, life, error))) return;
        if (isUnknown(error) || error.code === "rate_limited") {
          this.interrupted([room]);
          this.queue.mark(groups, true, error);
          await retry.wait(error);
          if (isUnknown(error)) await this.host.recover(room);
        } else {
          if (isNoGrant(error)) this.host.noGrant(room);
          if (action === "edit" && error.code === "gone") this.host.redacted(room, messages[0]!.ref!);
          if (groups[0]!.bytes) {
            const refusal = this.uploads.rejected(groups[0]!, error);
            // The server looks for a duplicate first, so no attempt has stored it.
            const { tried, ...untried } = groups[0]!;
            return refusal ? this.#end(groups, "refused", refusal) : this.queue.save([untried]);
          }
          // The server refused one of the groups, or stored some of them at an earlier attempt. Find out which by halves.
          const places = groups.map((_, at) => at).slice(1);
          const between = places.filter((at) => !groups[at]!.together);
          // What belongs together is parted only if some of it was stored before.
          const seams = between.length === 0 && error.code === "conflict" ? places : between;
          // Only managers may mention everybody in a large room.
          const mayBeOfOne =
            error.code === "forbidden"
              ? messages.some(({ mentions }) => mentions?.all)
              : error.code === "not_found" && error.items.length > 0;
          const isOfAll = OF_ALL.includes(error.code) && !mayBeOfOne;
          const half = isOfAll ? undefined : seams[seams.length >> 1];
          if (half === undefined) return this.#end(groups, "refused", error);
          await this.#publish(room, groups.slice(0, half));
          // The second half must not overtake a first one that waits for a restored room.
          if (this.queue.waiting(room).some(({ id }) => id === groups[half - 1]!.id)) return;
          return this.#publish(room, groups.slice(half));
        }
      }
    }
  }

  /** If the error shows that the room was restored, moves the waiting groups to its new life. They keep their ids, which it may know. */
  async #continues(room: string, life: string, error: RoomkeeperError): Promise<boolean> {
    const bound = this.queue.waiting(room).filter((group) => group.life === life);
    const { current } = continuationOf({ life, created: bound[0]?.created }, currentOf(error)) ?? {};
    if (!current) return false;
    this.host.restored(room, life, current);
    await this.queue.save(bound.map((group) => ({ ...group, life: current.life, created: current.created })));
    await this.host.recover(room);
    return true;
  }

  /** Tells all tabs what the room's app answered, or that nobody will know. */
  #answered(groups: readonly Group[], answers?: readonly Json[]): void {
    let at = 0;
    const told = groups.map((group) => {
      const answer = answers && (answers[at] ?? null);
      at += group.messages.length;
      return [group.id, answer] as const;
    });
    this.hear(told);
    this.tabs.tell({ answers: told });
  }

  /** Resolves when the room has delivered all groups, or they were stored otherwise. The reply may be lost. */
  #delivered(groups: readonly Group[]): Promise<undefined> {
    return new Promise((resolve) => {
      const stop = this.queue.store.subscribe(() => {
        if (groups.some((group) => this.queue.get(group.id))) return;
        stop();
        resolve(undefined);
      });
    });
  }

  /** Whether the server may have stored the groups at an earlier attempt and forgotten their ids since. */
  async #isForgotten(room: string, groups: readonly Group[], tried: number): Promise<boolean> {
    const age = this.connection.now() - tried;
    if (age < REMEMBERED_BUSY_MS) return false;
    try {
      const { items, next } = await this.#readOldest(room);
      const first = items[0]?.offset ?? next;
      // Nothing was trimmed since the attempt, so the server remembers its ids.
      if (first === 1 || (items[0] && items[0].time < tried - MINUTE)) return false;
      if (age < REMEMBERED_MS && first < BUSY_ROOM) return false;
      const kept = new Set(items.map((item) => item.id));
      // Trimming starts with the oldest message, so if the first one is there, all are.
      return !kept.has(groups[0]!.id);
    } catch (error) {
      // A deleted room forgets all ids. Other errors also occur when publishing, which handles them.
      return error instanceof ServerError && error.code === "not_found";
    }
  }

  /** A busy node refuses reads but accepts publishes, so giving up here could store a message twice. */
  async #readOldest(room: string): Promise<Commands["history"][1]> {
    const retry = this.connection.retrying({ kind: "read", room });
    for (;;) {
      try {
        return await retry.track(this.connection.request("history", { room, from: "beginning", limit: 1_000 }));
      } catch (error) {
        if (!(error instanceof ServerError) || !error.retry) throw error;
        await retry.wait(error);
      }
    }
  }

  async #end(groups: readonly Group[], state: "refused" | "uncertain", error: RoomkeeperError): Promise<void> {
    const { code, message, retry, items } = error;
    this.connection.log({ level: "warn", message: `a message is ${state}`, room: groups[0]?.room, error });
    const ended = { state, code, message, retry, items };
    // `redact` may have emptied a part while it was in flight.
    const isRedacted = (group: Group) => code === "gone" && (group.action === "edit" || this.queue.get(group.id)?.ended?.code === "gone");
    await this.queue.save(groups.map((group) => ({ ...(isRedacted(group) ? emptied(group) : group), ended })));
  }
}

function streamOf(part: Group): string | undefined {
  return part.messages[0]!.ref;
}

function emptied(group: Group): Group {
  return { ...group, messages: group.messages.map((message) => ({ ...message, data: null })) };
}

function otherUser(): RoomkeeperError {
  return new RoomkeeperError("forbidden", "another user is signed in than the one who wrote the message", false);
}

/** The user who wrote these groups, or the life of their room. One that was written offline may not know it. */
function known(what: "life" | "privateLife" | "user", groups: readonly Group[]): string | undefined {
  return groups.find((group) => group[what] !== undefined)?.[what];
}

function differ(what: "life" | "user", groups: readonly Group[], group: Group): boolean {
  const other = known(what, groups);
  return other !== group[what] && !(group.together && (other === undefined || group[what] === undefined));
}
