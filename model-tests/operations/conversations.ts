/** The operations of conversations. Only a sequence with the word `conversation` has them. */
import assert from "node:assert/strict";
import type { Mentions, Room } from "@roomkeeper/client";
import { assertSame } from "../assertions.js";
import { check } from "../checks.js";
import { unreadReplies } from "../conversation.js";
import { type Content, LEVELS, type Model, USERS, type User, type Vote } from "../model.js";
import { awaitPushes } from "../pushes.js";
import { threadRoot } from "../reading.js";
import { FAR_FUTURE } from "../summaries.js";
import { REFUSAL } from "../system/moderator.js";
import { textsIn } from "../text.js";
import { filler } from "./items.js";
import { AGES, type Context, canWrite, type Operation, operation, pickMessage, pickTarget, publish } from "./operation.js";

const MENTIONED = [...USERS, "all"] as const;
/** A search keeps one filter for this many items. */
const SPAN_ITEMS = 64;
/** A total names no more of a user's own reactions. */
const OWN_VOTES_MAX = 10;

function mentionsOf(whom: Content["mentions"]): Mentions | undefined {
  return whom && (whom === "all" ? { all: true } : { users: [whom] });
}

function isConnected(context: Context, user: User): boolean {
  return canWrite(context, user) && context.model.devices[user].isOnline;
}

/** Whether the check decides about the user's next message at once. */
function reachesCheck(context: Context, user: User): boolean {
  return isConnected(context, user) && context.model.hasCheck && !context.model.isRestricted(user);
}

function newestVote(model: Model, user: User): Vote | undefined {
  const readable = model.messages(user).map(({ text }) => text);
  return model.room?.votes.findLast(({ author, ref, isRemoved }) => author === user && !isRemoved && readable.includes(ref));
}

/** Ann makes the change on her device if her token has `manage`. Otherwise the operator makes it. */
async function manage(context: Context, command: string, body: object, onDevice: (room: Room) => Promise<void>): Promise<void> {
  const { model, system } = context;
  if (!model.devices.ann.isExempt) {
    const { error } = await system.send("ann", "POST", `/${command}`, body);
    assertSame(error, "forbidden", `a member manages the room: the reply to ${command} is`);
  } else if (isConnected(context, "ann")) {
    return system.until(() => onDevice(system.devices.ann.room));
  }
  await system.request("POST", `/${command}`, body);
}

export const CONVERSATION_OPERATIONS: Record<string, Operation> = {
  /** A backend creates a described room for Ann and Bob, unless the room exists. */
  createPair: operation({
    weight: 3,
    args: [],
    async run({ model, system }) {
      const title = `Title ${system.step}`;
      const exists = model.room !== undefined;
      if (!exists) model.createPair(title);
      const body = { meta: { title }, receipts: true, members: [{ user: "ann" }, { user: "bob" }], if_missing: true };
      if (model.room?.access === "token") {
        const { error } = await system.send("operator", "PUT", "", body);
        assertSame(error, "already_exists", "an open room passes for a private one: the reply to create is");
        return;
      }
      const { existed = false } = await system.request<{ existed?: true }>("PUT", "", body);
      assertSame(existed, exists, "a create misreports its room: existed is");
    },
  }),

  /** The step `stream` continues a stream that this opens. */
  mention: operation({
    weight: 10,
    args: [USERS, MENTIONED, ["message", "stream"]],
    when: canWrite,
    run({ model, system, text }, user, whom, kind) {
      const device = system.devices[user];
      const data = { type: "say", text };
      const options = { mentions: mentionsOf(whom) };
      model.devices[user].outbox.push({
        kind: "message",
        message: text,
        text,
        mentions: whom,
        ...(kind === "stream" && { stream: "open" }),
      });
      if (kind === "stream") device.stream = { writer: device.room.stream(data, options), message: text, last: text };
      else device.room.send(data, options);
    },
  }),

  /** A reply that stays in its thread. The SDK then moves its author's cursor in that thread. */
  answer: operation({
    weight: 10,
    args: [USERS, AGES, ["nobody", ...MENTIONED]],
    when: (context, user, age) => canWrite(context, user) && pickTarget(context.model, age, user),
    async run({ model, system, text }, user, age, whom) {
      const ref = pickTarget(model, age, user)!;
      const mentions = whom === "nobody" ? undefined : whom;
      model.devices[user].outbox.push({ kind: "message", message: text, text, ref, isInThread: true, ...(mentions && { mentions }) });
      system.devices[user].room.send({ type: "say", text }, { ref: system.ids.get(ref)!, thread: true, mentions: mentionsOf(mentions) });
      await check(model, system);
      if (!model.entry(text)) return;
      await system.until(async () => {
        assert((await system.threadCursor(user, ref)) >= system.offsets.get(text)!, `an own reply stays unread: that of ${user}`);
      });
    },
  }),

  /** The user reads the thread of the newest reply. An erasure removes a user's cursors, but the device keeps its positions. */
  readThread: operation({
    weight: 5,
    args: [USERS],
    when(context, user) {
      const { model } = context;
      return (
        isConnected(context, user) && !model.wasErased(user) && model.messages(user).some(({ ref }) => ref && ref === threadRoot(model))
      );
    },
    async run({ model, system }, user) {
      const root = threadRoot(model)!;
      const thread = system.devices[user].openThread(system.ids.get(root)!);
      const countUnread = async (): Promise<number> => {
        const unread = unreadReplies(model, system, root, await system.threadCursor(user, root));
        const shown = thread.getSnapshot().root;
        if (shown?.kind === "message") assertSame(shown.unreadReplies, unread, `a window miscounts a thread: ${user} sees`);
        return unread;
      };
      await system.until(countUnread);
      thread.markRead();
      await system.until(async () => assertSame(await countUnread(), 0, `a thread's read mark has no effect: ${user} has`));
    },
  }),

  /** The user reacts on another device, with data that others use too. The steps alternate between two spellings of it. */
  vote: operation({
    weight: 10,
    args: [USERS, AGES, ["up", "down"]],
    when({ model }, user, age) {
      return pickTarget(model, age, user) && model.room!.votes.filter(({ author }) => author === user).length < OWN_VOTES_MAX;
    },
    async run({ model, system, text }, user, age, choice) {
      const ref = pickTarget(model, age, user)!;
      const id = crypto.randomUUID();
      const data = system.step % 2 === 0 ? { type: "say", choice } : { choice, type: "say" };
      if (!model.isRestricted(user)) model.vote({ text, author: user, ref, choice });
      system.ids.set(text, id);
      const { error } = await system.send(user, "POST", "/messages", { messages: [{ id, ref: system.ids.get(ref), unread: false, data }] });
      assertSame(error, model.isRestricted(user) ? "forbidden" : undefined, `a reaction's access is wrong: ${user} gets`);
    },
  }),

  unvote: operation({
    weight: 4,
    args: [USERS],
    when: ({ model }, user) => newestVote(model, user),
    async run({ model, system }, user) {
      const { text } = newestVote(model, user)!;
      model.redact(text);
      const { error } = await system.send(user, "POST", "/redact", { messages: [{ id: crypto.randomUUID(), ref: system.ids.get(text) }] });
      assertSame(error, undefined, `a reaction cannot be taken back: ${user} gets`);
    },
  }),

  describe: operation({
    weight: 4,
    args: [
      ["title", "receipts"],
      ["on", "off"],
    ],
    when: ({ model }, field) => (field === "title" ? model.room : model.room?.access === "granted"),
    async run(context, field, state) {
      const room = context.model.room!;
      if (field === "title") room.title = state === "on" ? `Title ${context.system.step}` : undefined;
      else room.hasReceipts = state === "on";
      const description = field === "title" ? { meta: room.title ? { title: room.title } : {} } : { receipts: room.hasReceipts };
      await manage(context, "describe", description, (device) => device.describe(description));
    },
  }),

  /** A connected member changes the setting on their device. For the others, the operator tries that. */
  notify: operation({
    weight: 6,
    args: [USERS, LEVELS, ["audible", "muted"]],
    when: ({ model }) => model.room,
    async run(context, user, level, state) {
      const { model, system } = context;
      const isMember = model.hasAccess(user, false);
      const mutedUntil = state === "muted" ? FAR_FUTURE : undefined;
      if (isMember) model.notify(user, { level, isMuted: state === "muted" });
      if (isMember && isConnected(context, user)) {
        await system.until(() => system.devices[user].room.notify({ level, mutedUntil }));
        return;
      }
      const { error } = await system.send("operator", "POST", "/notify", { user, level, muted_until: mutedUntil });
      assertSame(error, isMember ? undefined : "not_found", `a setting's access is wrong: the reply for ${user} is`);
    },
  }),

  restrict: operation({
    weight: 3,
    args: [USERS, ["on", "off"]],
    when: ({ model }) => model.room,
    async run(context, user, state) {
      const until = state === "on" ? FAR_FUTURE : 0;
      if (state === "on") context.model.restrict(user);
      else context.model.room!.restrictions.delete(user);
      await manage(context, "restrict", { user, until }, (device) => device.restrict(user, until));
    },
  }),

  addCheck: operation({
    weight: 4,
    args: [],
    when: ({ model }) => !model.hasCheck,
    async run({ model, system }) {
      model.hasCheck = true;
      await system.admin("PUT", "/v1/services/model", { url: system.moderator.url });
      await system.admin("PUT", "/v1/checks/model", { rooms: [system.room], service: "model", timeout_ms: 60_000 });
    },
  }),

  removeCheck: operation({
    weight: 1,
    args: [],
    when: ({ model }) => model.hasCheck,
    async run({ model, system }) {
      model.hasCheck = false;
      await system.admin("DELETE", "/v1/checks/model");
    },
  }),

  /** Writes a text that a check refuses. */
  offend: operation({
    weight: 5,
    args: [USERS, ["message", "edit"]],
    when: (context, user, kind) => canWrite(context, user) && (kind === "message" || pickMessage(context.model, "newest", user)),
    async run(context, user, kind) {
      const { model, system, text } = context;
      const { room, client } = system.devices[user];
      const message = kind === "edit" ? pickMessage(model, "newest", user)! : text;
      const data = { type: "say", text, isMarked: true };
      model.devices[user].outbox.push({ kind, message, text, isMarked: true });
      if (kind === "edit") return void room.edit(system.ids.get(message)!, data);
      room.send(data);
      if (!reachesCheck(context, user)) return;
      await system.until(() => {
        const { error } = client.outbox.getSnapshot().messages.find((unsent) => textsIn(unsent.data).includes(text)) ?? {};
        assertSame([error?.code, error?.reason], ["invalid", REFUSAL], `a check's refusal is wrong: ${user} gets`);
      });
    },
  }),

  /** The check's service fails once while the user publishes. The outbox repeats the message. */
  failCheck: operation({
    weight: 2,
    args: [USERS],
    when: reachesCheck,
    run(context, user) {
      context.system.moderator.failsOnce = true;
      publish(context, user);
    },
  }),

  /** Completes a span of the log with items that have no text, so that searches build a filter for it. */
  pad: operation({
    weight: 3,
    args: [],
    when: ({ model, system }) => model.room && system.head - system.first < 5 * SPAN_ITEMS,
    async run({ system }) {
      await system.publishAll(Array.from({ length: SPAN_ITEMS }, filler));
    },
  }),

  awaitPushes: operation({ weight: 3, args: [], run: ({ model, system }) => awaitPushes(model, system) }),

  /** The notifying webhook's receiver is down during this many further steps. Afterwards, only their outcome justifies a notification. */
  refusePushes: operation({
    weight: 3,
    args: [["2", "4"]],
    async run({ model, system }, steps) {
      // Consecutive outages would let the node's backoff outgrow the test's timeout.
      await awaitPushes(model, system);
      system.notifier.outageEnd = system.step + Number(steps);
    },
  }),
};
