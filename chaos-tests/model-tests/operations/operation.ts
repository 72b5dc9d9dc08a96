/** What an operation is, and what several of them use. */
import assert from "node:assert/strict";
import type { Model } from "../model.js";
import type { Pushes } from "../pushes.js";
import type { Place, User } from "../state.js";
import type { System } from "../system/system.js";
import type { Text } from "../text.js";

/** What the steps of a sequence share. */
export interface Run {
  model: Model;
  system: System;
  pushes: Pushes;
  /** The texts of all steps so far. */
  written: Text[];
}

export interface Context extends Run {
  /** This step's unique text. */
  text: Text;
  /** Whether a step would not be skipped. */
  applies(step: string): boolean;
  /** Runs a step with this text, and without the checks. */
  perform(step: string): Promise<void>;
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

export function isConnected(context: Context, user: User): boolean {
  return canWrite(context, user) && context.model.devices[user].isOnline;
}

/** Waits until the node has a read mark that a device has set. */
export function untilMarked({ model, system }: Context, user: User, place: Place): Promise<void> {
  return system.until(async () => {
    const offset = await system.cursor(user, place);
    assert(offset >= model.cursor(user, place), `a read mark has no effect: that of ${user} in ${place} is at ${offset}`);
  });
}

export function publish({ model, system, text }: Context, user: User): void {
  model.devices[user].outbox.push({ kind: "message", message: text, text });
  system.devices[user].room.send({ type: "say", text });
}
