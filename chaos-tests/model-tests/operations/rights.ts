/** Operations of other clients than the devices: followers, holders of narrow or ended tokens, and Centrifuge's users and visitors. */
import assert from "node:assert/strict";
import { assertSame, assertSubset } from "../assertions.js";
import { type Model, texts } from "../model.js";
import { checkReader, readOnce, tokenRefusalOf, type UserCredential } from "../readers.js";
import { type Entry, USERS, type User } from "../state.js";
import { type CentrifugeClient, withCentrifuge } from "../system/centrifuge.js";
import type { System } from "../system/system.js";
import { API_SENDER, BACKEND, channelToken, READER_ACTIONS, VISITOR } from "../system/tokens.js";
import { TRANSPORT_NAMES, TRANSPORTS } from "../system/transports.js";
import { type Context, type Operation, operation } from "./operation.js";

const LIVE_TRANSPORTS = TRANSPORT_NAMES.filter((name) => TRANSPORTS[name].action === "subscribe");

/** How each token differs from one that may read and publish. */
const TOKENS = {
  member: { actions: ["member"] },
  otherRoom: { rooms: "other" },
  publishOnly: { actions: ["publish"] },
  subscribeOnly: { actions: ["subscribe"] },
  historyOnly: { actions: ["history"] },
  expired: { seconds: -60 },
  revoked: { isRevoked: true },
} satisfies Record<string, Partial<UserCredential>>;

const AUTHORS = ["user", "visitor", "backend"] as const;

function canRead({ model }: Context, user: User): boolean {
  return model.hasAccess(user, false);
}

function newestMessageOf(model: Model, author: (typeof AUTHORS)[number]): Entry | undefined {
  const authors: readonly string[] = author === "user" ? USERS : [author];
  return model.retained().findLast((entry) => entry.kind === "message" && authors.includes(entry.author));
}

/** Runs a command as a visitor who holds a token for the room. Returns the error, if any. */
function asVisitor(system: System, method: string, fields: object): Promise<string | undefined> {
  return withCentrifuge(system.cluster.next().url, VISITOR, async (client) => {
    return (await subscribe(client, system, VISITOR)) ?? (await client.call(method, fields)).error;
  });
}

async function subscribe(client: CentrifugeClient, { room }: System, user: string): Promise<string | undefined> {
  return (await client.call("subscribe", { channel: room, token: channelToken({ user, rooms: room }) })).error;
}

export const RIGHTS_OPERATIONS: Record<string, Operation> = {
  /** The user stays subscribed through another client, in place of an earlier one. */
  follow: operation({
    weight: 6,
    args: [USERS, LIVE_TRANSPORTS],
    when: (context, user) => canRead(context, user) && !context.model.followers.has(user),
    run({ model, system }, user, transport) {
      model.follow(user);
      system.follow(user, transport);
    },
  }),

  /** Like `follow`, with a token that expires at once. The check waits for that. */
  expireToken: operation({
    weight: 1,
    args: [USERS, LIVE_TRANSPORTS],
    when: canRead,
    run({ model, system }, user, transport) {
      model.followers.delete(user);
      const { allowed } = system.follow(user, transport, { seconds: 2 });
      for (const { text } of model.visible(user, false)) allowed.add(text);
    },
  }),

  /** Revokes the tokens of the user's device and follower. The device continues with a new one. */
  revokeToken: operation({
    weight: 2,
    args: [USERS],
    async run({ model, system }, user) {
      model.revokeTokens(user);
      await system.revokeTokensOf(user);
      if (!model.devices[user].isOnline) return;
      await system.until(() => assert(system.hasNewToken(user), `a device outlives its token: that of ${user}`));
    },
  }),

  /** Tries every way of reading, and a publish. */
  useToken: operation({
    weight: 3,
    args: [USERS, Object.keys(TOKENS) as (keyof typeof TOKENS)[]],
    async run({ model, system, text }, user, kind) {
      const id = crypto.randomUUID();
      const credential: UserCredential = { user, id, rooms: system.room, actions: [...READER_ACTIONS, "publish"], ...TOKENS[kind] };
      if (credential.isRevoked) await system.revokeToken(id);
      await Promise.all(TRANSPORT_NAMES.map((name) => checkReader(model, system, name, credential)));

      for (const [action, path] of Object.entries({ history: "/messages?current=true", subscribe: "/views/~cluster:summary" })) {
        const reply = await system.send(credential, "GET", path);
        assertSame(reply.error, tokenRefusalOf(model, system, credential, action), `a token's access is wrong: ${path} gives`);
        assertSubset(reply.texts, texts(model.visible(user, false)), `a token reads too much: ${path} has`);
      }

      const refusal = tokenRefusalOf(model, system, credential, "publish");
      if (!refusal) model.append(user, text);
      const { error } = await system.send(credential, "POST", "/messages", { messages: [{ id, data: { type: "say", text } }] });
      assertSame(error, refusal, "a token's access is wrong: a publish gives");
    },
  }),

  /** A backend uses a room that is missing. The check after the step finds a room that this has created. */
  strayBackend: operation({
    weight: 6,
    args: [],
    when: ({ model }) => !model.room,
    async run({ system }) {
      const publish = await system.send(BACKEND, "POST", "/messages", { messages: [{ id: crypto.randomUUID(), data: { type: "say" } }] });
      assertSame(publish.error, "not_found", "a backend creates a room by accident: its publish gives");
      const { end } = await readOnce(system, "socket", { credential: BACKEND, from: "beginning" });
      assertSame(end, "not_found", "a backend creates a room by accident: its join gives");
    },
  }),

  /** A backend, or Ann with a member's token, creates the room without naming its access. */
  createUnsaid: operation({
    weight: 6,
    args: [["backend", "member"]],
    when: ({ model }) => !model.room,
    async run({ model, system }, creator) {
      if (creator === "backend") model.create("granted");
      else model.createConversation("ann", [], undefined, false);
      const credential = creator === "backend" ? BACKEND : { user: "ann", rooms: "*", actions: ["member", "create"] };
      assertSame((await system.send(credential, "PUT", "", {})).error, undefined, `a create is refused: the ${creator} gets`);
    },
  }),

  /** A backend publishes through Centrifuge's HTTP API. */
  announce: operation({
    weight: 2,
    args: [],
    when: ({ model }) => model.room,
    async run({ model, system, text }) {
      model.append("backend", text);
      await system.announce({ type: "say", text });
    },
  }),

  /** A visitor publishes to the room, or to a channel that would be a user's own. */
  visit: operation({
    weight: 3,
    args: [["room", "own"]],
    when: ({ model }) => model.room,
    async run({ model, system, text }, where) {
      const isAllowed = where === "room" && model.room!.access === "token";
      if (isAllowed) model.append("visitor", text);
      const error = await asVisitor(system, "publish", {
        channel: where === "own" ? "notes#anonymous" : system.room,
        data: { type: "say", text },
      });
      assertSame(error, isAllowed ? undefined : "forbidden", "a visitor's access is wrong: a publish gives");
    },
  }),

  /** Another user, another visitor, or a user with the backend's name tries to change a message. In a room with an app, the app decides. */
  changeForeign: operation({
    weight: 4,
    args: [AUTHORS, ["edit", "redact"]],
    when: ({ model, system }, author) => !system.hasApp && newestMessageOf(model, author),
    async run({ model, system, text }, author, command) {
      const target = newestMessageOf(model, author)!;
      const messages = [{ id: crypto.randomUUID(), ref: system.ids.get(target.text), ...(command === "edit" && { data: text }) }];
      const strangers = USERS.filter((other) => other !== target.author && !model.managers().includes(other));
      const user = author === "backend" ? API_SENDER : (strangers[0] ?? "kim");
      const error =
        author === "visitor"
          ? await asVisitor(system, "rpc", { method: command, data: { room: system.room, messages } })
          : (await system.send({ user, rooms: system.room, actions: ["publish"] }, "POST", `/${command}`, { messages })).error;
      assertSame(error, "forbidden", `a foreign message can be changed: the reply to ${command} is`);
    },
  }),

  /** A Centrifuge reader asks for options, and subscribes. That creates the room with the defaults, unless the last one had grants. */
  openChannel: operation({
    weight: 10,
    args: [
      ["user", "visitor"],
      ["access", "retention"],
    ],
    when: ({ model }) => !model.room,
    async run({ model, system }, reader, option) {
      const user = reader === "user" ? "kim" : VISITOR;
      const options = option === "access" ? { access: "granted" } : { retain_messages: 1 };
      if (!model.formerCreator) model.create("token");
      await withCentrifuge(system.cluster.next().url, user, async (client) => {
        const { error } = await client.call("rpc", { method: "create", data: { room: system.room, options } });
        assertSame(error, "forbidden", "a reader chooses a channel's options: the reply to create is");
        assertSame(await subscribe(client, system, user), model.room ? undefined : "not_found", "a channel opens wrongly: the reply is");
      });
    },
  }),
};
