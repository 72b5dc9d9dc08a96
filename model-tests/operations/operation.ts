/** What an operation is, and what several of them use. */
import type { Model, User } from "../model.js";
import type { System } from "../system/system.js";
import type { Text } from "../text.js";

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
  /** Whether the quick tier leaves it out. */
  isCostly?: true;
  /** The step is skipped unless this returns a truthy value. */
  when?(context: Context, ...args: Args): unknown;
  run(context: Context, ...args: Args): void | Promise<void>;
}

/** Infers the types of the arguments. */
export function operation<const Args extends string[]>(definition: { args: Choices<Args> } & NoInfer<Operation<Args>>): Operation<Args> {
  return definition;
}

export const AGES = ["newest", "oldest"] as const;
export type Age = (typeof AGES)[number];

export function pick<T>(values: T[], age: Age): T | undefined {
  return values.at(age === "oldest" ? 0 : -1);
}

export function pickMessage(model: Model, age: Age, author?: User): Text | undefined {
  const entries = author ? model.visible(author).filter((entry) => entry.author === author) : model.log.filter((entry) => !entry.isRemoved);
  return pick(entries, age)?.message;
}

/** A message that the user can reply or react to. */
export function pickTarget(model: Model, age: Age, user: User): Text | undefined {
  const messages = model.visible(user).filter(({ kind, author }) => kind === "message" && author !== "timer");
  return pick(messages, age)?.text;
}

/** A write may overtake an earlier message whose files are being uploaded. The model needs one order, so none follows such a message. */
export function canWrite({ model }: Context, user: User): boolean {
  const { status, outbox } = model.devices[user];
  return status === "live" && !outbox.some((write) => "files" in write);
}

export function publish({ model, system, text }: Context, user: User): void {
  model.devices[user].outbox.push({ kind: "message", message: text, text });
  system.devices[user].room.send({ type: "say", text });
}
