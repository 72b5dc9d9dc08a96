/** The operations from which sequences are drawn. Each changes the model and the system alike. */

import assert from "node:assert/strict";
import { check, checkFiles } from "./checks.js";
import type { Model } from "./model.js";
import { Commands, execute } from "./operations/commands.js";
import { CONVERSATION_OPERATIONS } from "./operations/conversations.js";
import { FILE_OPERATIONS } from "./operations/files.js";
import { ITEM_OPERATIONS } from "./operations/items.js";
import { NODE_OPERATIONS } from "./operations/nodes.js";
import {
  AGES,
  type Age,
  type Context,
  canWrite,
  type Operation,
  operation,
  pickMessage,
  pickTarget,
  publish,
  untilMarked,
} from "./operations/operation.js";
import { erase } from "./operations/people.js";
import { RIGHTS_OPERATIONS } from "./operations/rights.js";
import { purgeAll, TRASH_OPERATIONS } from "./operations/trash.js";
import { mayWrite } from "./rules/rights.js";
import { countsOf, newsOf } from "./rules/unread.js";
import { USERS, type User } from "./state.js";
import { reversed, textsIn } from "./text.js";

const MONTH_MS = 30 * 86_400_000;

/** Passes over the backups from before a jump, because a node that restores one doubts its clock for ten minutes. */
function pickBackup(model: Model, age: Age): number {
  const oldest = model.jump?.backups ?? 0;
  return age === "oldest" ? oldest : Math.max(oldest, model.backups.length - 1);
}

function canChange(context: Context, user: User, age: Age): boolean {
  return canWrite(context, user) && pickMessage(context.model, age, user) !== undefined;
}

function hasSavedRoom({ model }: Context, age: Age): boolean {
  return model.backups[pickBackup(model, age)]?.room !== undefined;
}

function goOffline({ model, system }: Context, user: User): void {
  model.devices[user].isOnline = false;
  system.devices[user].disconnect();
}

function untilStored({ system, text }: Context): Promise<void> {
  return system.until(async () => assert(textsIn(await system.history()).includes(text), `a message is not stored: ${text}`));
}

export const OPERATIONS: Record<string, Operation> = {
  ...ITEM_OPERATIONS,
  ...RIGHTS_OPERATIONS,
  ...TRASH_OPERATIONS,
  ...NODE_OPERATIONS,
  ...CONVERSATION_OPERATIONS,
  ...FILE_OPERATIONS,

  publish: operation({ weight: 12, args: [USERS], when: canWrite, run: publish }),

  /** The node stores the message, but the device goes offline before it learns that. */
  loseAck: operation({
    weight: 2,
    args: [USERS],
    when: (context, user) => canWrite(context, user) && context.model.devices[user].isOnline && mayWrite(context.model, user),
    async run(context, user) {
      context.system.devices[user].isLosingFrames = true;
      publish(context, user);
      context.model.append(user, context.text);
      await untilStored(context);
      goOffline(context, user);
    },
  }),

  /** Replies or reacts. */
  refer: operation({
    weight: 10,
    args: [USERS, AGES, ["message", "reaction"]],
    when: (context, user, age) => canWrite(context, user) && pickTarget(context.model, age, user),
    run({ model, system, text }, user, age, kind) {
      const ref = pickTarget(model, age, user)!;
      model.devices[user].outbox.push({ kind, message: text, text, ref });
      system.devices[user].room.send({ type: "say", text }, { ref: system.ids.get(ref)!, unread: kind === "message" });
    },
  }),

  /** Continues the device's stream. Opens one instead if it has none, or if one of its items was refused. */
  stream: operation({
    weight: 10,
    args: [USERS, ["part", "end"]],
    when: canWrite,
    run({ model, system, text }, user, stream) {
      const device = system.devices[user];
      const { outbox, refused } = model.devices[user];
      const data = { type: "say", text };
      if (!device.stream || refused.some(({ message }) => message === device.stream?.message)) {
        outbox.push({ kind: "message", message: text, text, stream: "open" });
        device.stream = { writer: device.room.stream(data), message: text, last: text };
        return;
      }
      outbox.push({ kind: "part", message: device.stream.message, text, stream, previous: device.stream.last });
      device.stream.last = text;
      device.stream.writer[stream === "end" ? "end" : "append"](data);
      if (stream === "end") device.stream = undefined;
    },
  }),

  /** The user reads everything on this device, or the room without its threads on another one. */
  read: operation({
    weight: 5,
    args: [USERS, ["here", "elsewhere"]],
    when: ({ model }, user) => model.devices[user].isOnline && model.devices[user].status === "live",
    async run(context, user, where) {
      const { model, system } = context;
      const { room, client } = system.devices[user];
      const last = system.head - 1;
      model.mark(user, "room", last);
      if (where === "elsewhere") return system.markRead(user, "room", last);
      await system.untilCaughtUp(user);
      // The docs leave open whether `markRead` reaches the threads that a wider grant shows later.
      const seesAll = model.messages(user).length === model.messages(user, true).length;
      const roots = seesAll ? countsOf(newsOf(model, user)).threads.map(({ root }) => root) : [];
      for (const root of roots) model.mark(user, root, last);
      if (seesAll) room.markRead();
      else room.markReadUpTo(last);
      // This sends the mark without its pause.
      await client.rooms();
      for (const place of ["room" as const, ...roots]) await untilMarked(context, user, place);
    },
  }),

  edit: operation({
    weight: 6,
    args: [USERS, AGES],
    when: canChange,
    run({ model, system, text }, user, age) {
      const message = pickMessage(model, age, user)!;
      model.devices[user].outbox.push({ kind: "edit", message, text });
      system.devices[user].room.edit(system.ids.get(message)!, { type: "say", text });
    },
  }),

  redact: operation({
    weight: 4,
    args: [USERS, AGES],
    when: canChange,
    run({ model, system }, user, age) {
      const message = pickMessage(model, age, user)!;
      const device = model.devices[user];
      // The SDK takes back the untried edits and parts.
      device.outbox = device.outbox.filter((write) => write.message !== message || (write.kind !== "edit" && write.kind !== "part"));
      device.outbox.push({ kind: "redaction", message });
      system.devices[user].room.redact(system.ids.get(message)!);
    },
  }),

  /** The operator redacts anybody's message. */
  moderate: operation({
    weight: 2,
    args: [AGES],
    when: ({ model }, age) => pickMessage(model, age),
    async run(context, age) {
      await execute(context.model, new Commands(context, "operator").moderate(pickMessage(context.model, age)!));
    },
  }),

  grant: operation({
    weight: 6,
    args: [USERS, ["now", "beginning"]],
    when: ({ model }) => model.room?.access === "granted",
    async run(context, user, since) {
      await execute(context.model, new Commands(context, "operator").grant(user, { since }));
    },
  }),

  revoke: operation({
    weight: 3,
    args: [USERS],
    when: ({ model }, user) => model.room?.grants.has(user),
    async run(context, user) {
      await execute(context.model, new Commands(context, "operator").revoke(user));
    },
  }),

  /** The device connects again with a token that gains or loses `manage`. */
  toggleManage: operation({
    weight: 2,
    args: [USERS],
    run({ model, system }, user) {
      model.devices[user].isExempt = !model.devices[user].isExempt;
      if (!system.exempt.delete(user)) system.exempt.add(user);
      system.devices[user].disconnect();
    },
  }),

  delete: operation({
    weight: 2,
    args: [],
    when: ({ model }) => model.room,
    async run(context) {
      await execute(context.model, new Commands(context, "operator").delete());
    },
  }),

  create: operation({
    weight: 10,
    args: [["granted", "token"]],
    when: ({ model }) => !model.room,
    async run({ model, system }, access) {
      model.create(access);
      await system.request("PUT", "", { options: { access } });
    },
  }),

  timer: operation({
    weight: 3,
    args: [["due", "pending"]],
    when: ({ model, system }) => model.room && system.hasApp,
    async run(context, state) {
      const { model, system, text } = context;
      await system.sendEvent({ type: "remind", reversed: reversed(text), ms: state === "due" ? 1 : MONTH_MS });
      if (state === "due") {
        model.append("timer", text);
        await untilStored(context);
        await system.until(async () => assert(!textsIn(await system.request("GET", "/rows")).includes(text), "a fired timer stays"));
      } else {
        model.room!.timers.push(text);
      }
    },
  }),

  /** The app stores a row, which its view shows. */
  pin: operation({
    weight: 2,
    args: [],
    when: ({ model, system }) => model.room && system.hasApp && !model.room.pinned,
    async run({ model, system, text }) {
      model.room!.pinned = text;
      await system.sendEvent({ type: "pin", reversed: reversed(text) });
    },
  }),

  erase: operation({ weight: 2, args: [USERS], run: (context, user) => erase(context, user) }),

  /** Creates a backup, and an export of the same state. */
  backUp: operation({
    weight: 4,
    args: [],
    async run({ model, system }) {
      if (model.room) await system.exportRoom(model.backups.length);
      model.backUp(system.head - 1);
      await system.backUp();
    },
  }),

  restoreCluster: operation({
    weight: 3,
    args: [AGES],
    when: ({ model }, age) => model.backups[pickBackup(model, age)],
    async run(context, age) {
      const { model, system } = context;
      model.restoreCluster(pickBackup(model, age));
      await system.restoreCluster(pickBackup(model, age));
      if (system.hasApp && model.hasErasures) await purgeAll(context);
    },
  }),

  restoreRoom: operation({
    weight: 3,
    args: [AGES],
    when: hasSavedRoom,
    async run({ model, system }, age) {
      model.restoreRoom(pickBackup(model, age), "current");
      await system.restoreRoom(pickBackup(model, age));
    },
  }),

  restoreWithGrants: operation({
    weight: 1,
    args: [AGES],
    when: hasSavedRoom,
    async run({ model, system }, age) {
      model.restoreRoom(pickBackup(model, age), "saved");
      await system.restoreRoom(pickBackup(model, age), "--grants", "saved");
    },
  }),

  import: operation({
    weight: 2,
    args: [AGES],
    when: hasSavedRoom,
    async run({ model, system }, age) {
      model.importRoom(pickBackup(model, age), "current");
      await system.importRoom(pickBackup(model, age));
    },
  }),

  /** Imports the room into a new cluster at the same address, and then lets the clients in. */
  migrate: operation({
    weight: 1,
    args: [AGES],
    when: hasSavedRoom,
    async run({ model, system }, age) {
      model.replaceCluster();
      model.importRoom(pickBackup(model, age), "saved");
      for (const user of USERS) system.devices[user].disconnect();
      system.worker?.client.disconnect();
      await system.cluster.wipe();
      await system.startCluster();
      await system.importRoom(pickBackup(model, age));
      system.worker?.client.connect();
    },
  }),

  scrub: operation({
    weight: 1,
    args: [],
    async run({ model, system, written }) {
      await system.cluster.start();
      await system.until(() => checkFiles(model, system, written));
    },
  }),

  offline: operation({ weight: 4, args: [USERS], when: ({ model }, user) => model.devices[user].isOnline, run: goOffline }),

  /** `check` connects the devices that the model has online. */
  online: operation({
    weight: 6,
    args: [USERS],
    when: ({ model }, user) => !model.devices[user].isOnline,
    run({ model }, user) {
      model.devices[user].isOnline = true;
    },
  }),

  reload: operation({
    weight: 4,
    args: [USERS],
    async run({ system }, user) {
      system.devices[user] = await system.devices[user].reload();
      system.devices[user].openRoom();
    },
  }),

  /** The application starts online, and opens the room only after the SDK has sent its outbox and cleaned its storage. */
  launch: operation({
    weight: 4,
    args: [USERS],
    when: ({ model }, user) => !model.devices[user].isOnline,
    async run(context, user) {
      const { model, system } = context;
      model.devices[user].isOnline = true;
      system.devices[user] = await system.devices[user].reload();
      await check(context);
      system.devices[user].openRoom();
    },
  }),

  rejoin: operation({
    weight: 10,
    args: [USERS],
    when({ model }, user) {
      const { isOnline, opened, knowsOpenRoom } = model.devices[user];
      // For a deleted open room, `rejoin` is the application's request to create it.
      return isOnline && opened === undefined && (model.room || !knowsOpenRoom);
    },
    run({ model, system }, user) {
      model.devices[user].opened = model.room?.created;
      system.devices[user].room.rejoin();
    },
  }),

  /** The user retries the latest refused write, if it is a message that the room has never stored. */
  retry: operation({
    weight: 6,
    args: [USERS],
    when({ model, system }, user) {
      const { isOnline, opened, refused } = model.devices[user];
      const write = refused.at(-1);
      return isOnline && opened === model.room?.created && write?.kind === "message" && !system.ids.has(write.text);
    },
    async run({ model, system }, user) {
      const write = model.devices[user].refused.pop()!;
      model.devices[user].outbox.push(write);
      const { outbox } = system.devices[user].client;
      const unsent = outbox.getSnapshot().messages.find(({ data }) => textsIn(data).includes(write.message));
      assert(unsent, `an outbox lost a refused message: ${write.message}`);
      outbox.retry(unsent.id);
      // A stream that is retried may get another id, which its writer does not know.
      system.devices[user].stream = undefined;
    },
  }),

  consume: operation({
    weight: 3,
    args: [],
    when: ({ model }) => model.room && model.consumed === undefined,
    async run({ model, system }) {
      model.consumed = model.room!.created;
      await system.startWorker();
    },
  }),
};
