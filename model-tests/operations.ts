/** The operations from which sequences are drawn. Each changes the model and the system alike. */
import assert from "node:assert/strict";
import { check, checkFiles } from "./checks.js";
import { type Model, USERS, type User } from "./model.js";
import { type Item, isPart } from "./system/receiver.js";
import type { System } from "./system/system.js";
import { reversed, type Text, textsIn } from "./text.js";

export interface Context {
  model: Model;
  system: System;
  /** This step's unique text. */
  text: Text;
  /** The texts of all steps so far. */
  written: Text[];
}

/** The possible values of each argument. */
type Choices<Args> = { [Index in keyof Args]: readonly Args[Index][] };

export interface Operation<Args extends string[] = string[]> {
  /** Its relative frequency. */
  weight: number;
  args: Choices<Args>;
  /** The step is skipped unless this returns a truthy value. */
  when?(context: Context, ...args: Args): unknown;
  run(context: Context, ...args: Args): void | Promise<void>;
}

/** Infers the types of the arguments. */
function operation<const Args extends string[]>(definition: { args: Choices<Args> } & NoInfer<Operation<Args>>): Operation<Args> {
  return definition;
}

const AGES = ["newest", "oldest"] as const;
type Age = (typeof AGES)[number];
const MONTH_MS = 30 * 86_400_000;

function pickMessage(model: Model, age: Age, author?: User): Text | undefined {
  const entries = author ? model.visible(author).filter((entry) => entry.author === author) : model.log.filter((entry) => !entry.isRemoved);
  return entries.at(age === "oldest" ? 0 : -1)?.message;
}

/** A message that the user can reply or react to. */
function pickTarget(model: Model, age: Age, user: User): Text | undefined {
  const messages = model.visible(user).filter(({ kind, author }) => kind === "message" && author !== "timer");
  return messages.at(age === "oldest" ? 0 : -1)?.text;
}

function pickBackup(model: Model, age: Age): number {
  return age === "oldest" ? 0 : model.backups.length - 1;
}

function canWrite({ model }: Context, user: User): boolean {
  return model.devices[user].status === "live";
}

function canChange(context: Context, user: User, age: Age): boolean {
  return canWrite(context, user) && pickMessage(context.model, age, user) !== undefined;
}

function hasSavedRoom({ model }: Context, age: Age): boolean {
  return model.backups[pickBackup(model, age)]?.room !== undefined;
}

function publish({ model, system, text }: Context, user: User): void {
  model.devices[user].outbox.push({ kind: "message", message: text, text });
  system.devices[user].room.send({ type: "say", text });
}

function goOffline({ model, system }: Context, user: User): void {
  model.devices[user].isOnline = false;
  system.devices[user].disconnect();
}

function untilStored({ system, text }: Context): Promise<void> {
  return system.until(async () => assert(textsIn(await system.history()).includes(text), `a message is not stored: ${text}`));
}

/** Sets a limit, and waits until the room has at most `kept` items that `isCounted` selects. */
async function retain({ system }: Context, options: object, kept: number, isCounted = (_: Item) => true): Promise<void> {
  await system.request("PATCH", "", { options });
  await system.until(async () => assert((await system.history()).filter(isCounted).length <= kept, "retention does not trim"));
}

/** Asks the node which of their two possible starts the grants have. */
async function settleGrants(model: Model, system: System): Promise<void> {
  for (const [user, start] of model.earlierStarts) {
    const { grants } = await system.request<{ grants: { user: string; since: number }[] }>("GET", "/grants");
    const { since } = grants.find((grant) => grant.user === user)!;
    const shown = (await system.history()).filter(({ offset }) => offset >= since);
    if (textsIn(shown).length > 0) model.room!.grants.get(user)!.since = start;
  }
  model.earlierStarts.clear();
}

export const OPERATIONS: Record<string, Operation> = {
  publish: operation({ weight: 12, args: [USERS], when: canWrite, run: publish }),

  /** The node stores the message, but the device goes offline before it learns that. */
  loseAck: operation({
    weight: 2,
    args: [USERS],
    when: (context, user) => canWrite(context, user) && context.model.devices[user].isOnline,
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
        device.stream = { writer: device.room.stream(data), message: text };
        return;
      }
      outbox.push({ kind: "part", message: device.stream.message, text, stream });
      device.stream.writer[stream === "end" ? "end" : "append"](data);
      if (stream === "end") device.stream = undefined;
    },
  }),

  /** The user reads everything, on this device or on another one. */
  read: operation({
    weight: 5,
    args: [USERS, ["here", "elsewhere"]],
    when: ({ model }, user) => model.devices[user].isOnline && model.devices[user].status === "live",
    async run({ system }, user, where) {
      const { room, client } = system.devices[user];
      if (where === "elsewhere") await system.markRead(user, (await system.history()).at(-1)?.offset ?? 0);
      else {
        room.markRead();
        // This sends the mark without its pause.
        await client.rooms();
      }
      await system.until(() => assert(room.getSnapshot().unread === 0, `a read mark has no effect: that of ${user}`));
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
      model.devices[user].outbox.push({ kind: "redaction", message });
      system.devices[user].room.redact(system.ids.get(message)!);
    },
  }),

  /** The operator redacts anybody's message. */
  moderate: operation({
    weight: 2,
    args: [AGES],
    when: ({ model }, age) => pickMessage(model, age),
    async run({ model, system }, age) {
      const message = pickMessage(model, age)!;
      model.redact(message);
      await system.request("POST", "/redact", { messages: [{ id: crypto.randomUUID(), ref: system.ids.get(message) }] });
    },
  }),

  grant: operation({
    weight: 6,
    args: [USERS, ["now", "beginning"]],
    when: ({ model }) => model.room?.access === "granted",
    async run({ model, system }, user, since) {
      model.grant(user, since);
      await system.request("POST", "/grant", { user, since });
    },
  }),

  revoke: operation({
    weight: 3,
    args: [USERS],
    when: ({ model }, user) => model.room?.grants.has(user),
    async run({ model, system }, user) {
      model.revoke(user);
      await system.request("POST", "/revoke", { user });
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

  trim: operation({
    weight: 3,
    args: [["1", "3"]],
    when: ({ model }) => model.retained().length > 0,
    async run(context, kept) {
      const { model, system } = context;
      const isCounted = (item: Item) => !isPart(item);
      const required = Math.min(Number(kept), (await system.history()).filter(isCounted).length);
      await retain(context, { retain_messages: Number(kept) }, Number(kept), isCounted);
      await system.request("PATCH", "", { options: { retain_messages: null } });
      // An app may still receive events of an earlier step, so only the node knows where the log begins.
      const items = await system.history();
      assert(items.filter(isCounted).length >= required, "retention trims too much");
      const remaining = textsIn(items);
      for (const entry of model.log) entry.isTrimmed = !remaining.includes(entry.text);
    },
  }),

  /** Everything passes `retain_ms`. The limit is then lifted, so that later steps do not depend on time. */
  expire: operation({
    weight: 1,
    args: [],
    when: ({ model }) => model.log.length > 0,
    async run(context) {
      const { model, system } = context;
      await retain(context, { retain_ms: 1 }, 0);
      for (const entry of model.log) entry.isTrimmed = true;
      model.room!.isExpired = true;
      await check(model, system);
      await system.request("PATCH", "", { options: { retain_ms: null } });
      model.room!.isExpired = false;
    },
  }),

  delete: operation({
    weight: 2,
    args: [],
    when: ({ model }) => model.room,
    async run({ model, system }) {
      model.room = undefined;
      await system.request("DELETE", "");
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
      await system.publish({ type: "remind", reversed: reversed(text), ms: state === "due" ? 1 : MONTH_MS });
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
      await system.publish({ type: "pin", reversed: reversed(text) });
    },
  }),

  /** The device then continues with a new token, as a new user of that name. */
  erase: operation({
    weight: 2,
    args: [USERS],
    async run({ model, system }, user) {
      const path = `/v1/erasures/~${user}`;
      model.erase(user);
      await system.admin("POST", path, { revoke_for_ms: MONTH_MS });
      await system.until(async () => assert((await system.admin<{ finished: unknown }>("GET", path)).finished, "an erasure is stuck"));
    },
  }),

  /** Creates a backup, and an export of the same state. */
  backUp: operation({
    weight: 4,
    args: [],
    async run({ model, system }) {
      if (model.room) await system.exportRoom(model.backups.length);
      model.backUp();
      await system.backUp();
    },
  }),

  restoreCluster: operation({
    weight: 3,
    args: [AGES],
    when: ({ model }) => model.backups.length > 0,
    async run({ model, system }, age) {
      model.restoreCluster(pickBackup(model, age));
      await system.restoreCluster(pickBackup(model, age));
    },
  }),

  restoreRoom: operation({
    weight: 3,
    args: [AGES],
    when: hasSavedRoom,
    async run({ model, system }, age) {
      model.restoreRoom(pickBackup(model, age), "current");
      await system.restoreRoom(pickBackup(model, age));
      await settleGrants(model, system);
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
      await settleGrants(model, system);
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
      await system.node.wipe();
      await system.startCluster();
      await system.importRoom(pickBackup(model, age));
      system.worker?.client.connect();
    },
  }),

  restart: operation({
    weight: 1,
    args: [],
    async run({ system }) {
      await system.node.kill();
      await system.node.start();
    },
  }),

  scrub: operation({
    weight: 1,
    args: [],
    run: ({ model, system, written }) => system.until(() => checkFiles(model, system, written)),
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
    async run({ model, system }, user) {
      model.devices[user].isOnline = true;
      system.devices[user] = await system.devices[user].reload();
      await check(model, system);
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
