/** Requests over HTTP whose reply and effect the model predicts in any state. So they can run alone, race, or wait for a check. */
import { assertSame } from "../assertions.js";
import type { Model } from "../model.js";
import { type Act, creationRefusalOf, refusalOf } from "../rules/rights.js";
import { type Actor, type Content, type GrantOptions, USERS, type User } from "../state.js";
import type { Reply } from "../system/system.js";
import { ALL_ACTIONS, USER_ACTIONS } from "../system/tokens.js";
import type { Context } from "./operation.js";

export type Result = Reply<{ offset?: number; offsets?: number[]; existed?: true }>;

export interface Command {
  name: string;
  send(): Promise<Result>;
  refusal(model: Model): string | undefined;
  apply(model: Model): void;
}

/** Applies the command to the model, which must predict this result. */
export function conclude(model: Model, { name, refusal, apply }: Command, { error }: Result): void {
  assertSame(error, refusal(model), `the reply to ${name} is wrong: its error is`);
  if (!error) apply(model);
}

export async function execute(model: Model, command: Command): Promise<Result> {
  const result = await command.send();
  conclude(model, command, result);
  return result;
}

/** The commands of one user, with the token of that user's device, or those of the operator. */
export class Commands {
  constructor(
    private readonly context: Context,
    private readonly actor: Actor,
  ) {}

  /** @param sent the time of writing. The message's id has none. */
  say(content: Pick<Content, "text" | "ref" | "isInThread">, sent?: number): Command {
    const { text, ref, isInThread } = content;
    const { ids } = this.context.system;
    const id = crypto.randomUUID();
    ids.set(text, id);
    const messages = [{ id, sent, ref: ref && ids.get(ref), thread: isInThread, data: { type: "say", text } }];
    return this.#command({ kind: "write" }, "/messages", { messages, timeout_ms: 60_000 }, (model) =>
      model.append(this.actor, text, { ...content, kind: "message", message: text }),
    );
  }

  moderate(message: Content["text"]): Command {
    const messages = [{ id: crypto.randomUUID(), ref: this.context.system.ids.get(message) }];
    return this.#command({ kind: "moderate" }, "/redact", { messages }, (model) => model.redact(message));
  }

  grant(target: User, options: GrantOptions): Command {
    const { since, isManager, startsRead, by } = options;
    const body = { user: target, since, by, ...(isManager && { actions: ALL_ACTIONS }), ...(startsRead && { unread: false }) };
    return this.#command({ kind: isManager ? "promote" : "grant", target, by }, "/grant", body, (model) =>
      model.grant(target, options, this.actor),
    );
  }

  revoke(target: User): Command {
    const departure = target === this.actor ? "left" : "removed";
    return this.#command({ kind: "revoke", target }, "/revoke", { user: target }, (model) => model.revoke(target, departure));
  }

  restrict(target: User, until: number): Command {
    return this.#command({ kind: "restrict", target }, "/restrict", { user: target, until }, (model) => model.restrict(target, until));
  }

  describe(description: { meta?: { title?: string }; receipts?: boolean }): Command {
    return this.#command({ kind: "describe" }, "/describe", description, ({ room }) => {
      if (description.meta) room!.title = description.meta.title;
      room!.hasReceipts = description.receipts ?? room!.hasReceipts;
    });
  }

  delete(): Command {
    return this.#command({ kind: "delete" }, "", undefined, (model) => model.delete());
  }

  /** Creates a conversation. A user's token never has `manage` for this. */
  create(members: User[], ifMissing: boolean): Command {
    const { actor } = this;
    const { system } = this.context;
    const title = `Title ${system.step} of ${actor}`;
    const body = { meta: { title }, receipts: true, members: members.map((user) => ({ user })), if_missing: ifMissing };
    return {
      name: "create",
      send: () => system.send(actor === "operator" ? actor : { user: actor, rooms: "*", actions: USER_ACTIONS }, "PUT", "", body),
      refusal: (model) => creationRefusalOf(model, actor, members, ifMissing),
      apply(model) {
        if (!model.room) model.createConversation(actor, members, title);
      },
    };
  }

  /** It names the life, so that it creates no room. */
  #command(act: Act, path: string, body: object | undefined, apply: Command["apply"]): Command {
    const { system } = this.context;
    return {
      name: act.kind,
      send: () => system.send(this.actor, body ? "POST" : "DELETE", path, body && { ...body, life: system.life }),
      refusal: (model) => refusalOf(model, this.actor, act),
      apply,
    };
  }
}

export function othersThan(user: User): User[] {
  return USERS.filter((other) => other !== user);
}
