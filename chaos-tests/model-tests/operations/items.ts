/** Operations on the log: long runs of items, redactions of items that are not messages, and retention. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { assertSame } from "../assertions.js";
import { check } from "../checks.js";
import { type Model, texts } from "../model.js";
import { type Entry, USERS, type User } from "../state.js";
import { isPart } from "../system/receiver.js";
import type { System } from "../system/system.js";
import { extraTextOf, textsIn } from "../text.js";
import { AGES, type Age, canWrite, type Operation, operation, pick } from "./operation.js";

/** More than a page, a batch of an import or a round of retention holds. */
const FILLER_BATCHES = 3;
const FILLER_BATCH = 500;
/** How long the parts of a trimmed stream keep their content. */
const LINGER_MS = 60_000;

/** A reaction to no message: an item without a text, which only the log shows. */
export function filler(): object {
  return { ref: crypto.randomUUID(), unread: false, data: { type: "say" } };
}

function pickPart(model: Model, age: Age, user: User): Entry | undefined {
  const parts = model.visible(user).filter(({ kind, author }) => kind === "part" && author === user);
  return pick(parts, age);
}

/** The entry with which the log is to begin: the newest, the third newest, or the second oldest. Parts do not count. */
function firstToKeep(model: Model, kept: "1" | "3" | "rest"): Entry | undefined {
  const counted = model.retained().filter(({ kind }) => kind !== "part");
  return counted.at(kept === "rest" ? 1 : -Number(kept));
}

/** Lowers `retain_messages` until the log begins at this offset, and lifts the limit again. */
async function trimBefore(system: System, first: number): Promise<void> {
  const kept = (await system.history()).filter((item) => item.offset >= first && !isPart(item));
  await system.request("PATCH", "", { options: { retain_messages: kept.length } });
  await system.until(async () => {
    const room = await system.request<{ first: number }>("GET", "");
    assertSame(room.first, first, "retention is wrong: the log begins at");
  });
  await system.request("PATCH", "", { options: { retain_messages: null } });
}

export const ITEM_OPERATIONS: Record<string, Operation> = {
  /** Writes 1,500 items. Only the first and the last have a text. */
  fill: operation({
    weight: 2,
    args: [["reactions", "parts"]],
    isCostly: true,
    when: ({ model, system }) => model.room && system.head - system.first < FILLER_BATCH,
    async run({ model, system, text, written }, kind) {
      const last = extraTextOf(system.step, 1);
      const id = crypto.randomUUID();
      const part = { ref: id, stream: "part", data: { type: "say" } };
      const isStream = kind === "parts";
      written.push(last);
      model.append("operator", text, { kind: "message", text, message: text, ...(isStream && { stream: "open" }) });
      model.append("operator", last, isStream ? { kind: "part", text: last, message: text, stream: "end" } : undefined);
      await system.publishAll([{ id, data: { type: "say", text }, ...(isStream && { stream: "open" }) }]);
      for (let batch = 0; batch < FILLER_BATCHES; batch++) {
        await system.publishAll(Array.from({ length: FILLER_BATCH }, () => (isStream ? part : filler())));
      }
      await system.publishAll([{ ...(isStream && { ref: id, stream: "end" }), data: { type: "say", text: last } }]);
    },
  }),

  /** The user redacts one part of a stream. */
  redactPart: operation({
    weight: 8,
    args: [USERS, AGES],
    when: (context, user, age) => canWrite(context, user) && pickPart(context.model, age, user),
    run({ model, system }, user, age) {
      const { text } = pickPart(model, age, user)!;
      model.devices[user].outbox.push({ kind: "redaction", message: text });
      system.devices[user].room.redact(system.ids.get(text)!);
    },
  }),

  /** The operator names an item that cannot be redacted alone. Nothing may change. */
  redactItem: operation({
    weight: 2,
    args: [["edit", "redaction", "grant", "revocation", "erasure"]],
    when: ({ model, system }, kind) => model.room && system.newestIds.has(kind),
    async run({ system }, kind) {
      const messages = [{ id: crypto.randomUUID(), ref: system.newestIds.get(kind) }];
      const { error } = await system.send("operator", "POST", "/redact", { messages });
      assertSame(error, "bad_request", `an item that is no message can be redacted: the reply for the ${kind} is`);
    },
  }),

  /** Keeps this many entries, or all but the oldest. */
  trim: operation({
    weight: 5,
    args: [["0", "1", "3", "rest"]],
    when: ({ model }, kept) => (kept === "0" ? model.retained().length > 0 : firstToKeep(model, kept)),
    async run({ model, system }, kept) {
      const first = kept === "0" ? undefined : firstToKeep(model, kept);
      model.trimBefore(first);
      await system.untilQuiet();
      await trimBefore(system, first ? system.offsets.get(first.text)! : await system.publishAll([filler()]));
    },
  }),

  /** Waits until the parts of trimmed streams have lost their content. */
  outlastParts: operation({
    weight: 2,
    args: [],
    isCostly: true,
    when: ({ model }) => model.log.some((entry) => entry.isLingering && !entry.isRemoved),
    async run({ model, system }) {
      for (const entry of model.log) entry.isLingering = false;
      await sleep(LINGER_MS);
      await system.until(async () => {
        assertSame(textsIn(await system.history()), texts(model.retained()), "a trimmed stream stays: the log has");
      });
    },
  }),

  /** Everything passes `retain_ms`. The limit is then lifted, so that later steps do not depend on time. */
  expire: operation({
    weight: 1,
    args: [],
    when: ({ model }) => model.log.length > 0,
    async run(context) {
      const { model, system } = context;
      await system.request("PATCH", "", { options: { retain_ms: 1 } });
      await system.until(async () => assert((await system.history()).length === 0, "retention does not trim"));
      model.trimBefore(undefined);
      model.room!.isExpired = true;
      await check(context);
      await system.request("PATCH", "", { options: { retain_ms: null } });
      model.room!.isExpired = false;
    },
  }),
};
