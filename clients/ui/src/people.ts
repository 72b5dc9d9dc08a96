/** Names and avatars. Components ask for the users whom they show, and the application's callback receives them in batches. */
import { isErasedUser } from "@roomkeeper/client/messenger";
import { useLayoutEffect, useMemo, useSyncExternalStore } from "react";

import { useChat } from "./context.js";
import type { Device } from "./device.js";
import type { ChatOptions, Person } from "./types.js";

const BATCH_MAX = 100;
/** Five members for each line of the largest inbox. */
const KNOWN_MAX = 50_000;
const RETRY_MS = 10_000;
const PENDING: Person = { name: "…" };

export class Directory {
  readonly #device: Device;
  readonly #lookUp: NonNullable<ChatOptions["people"]>;
  readonly #known = new Map<string, Person>();
  readonly #waiting = new Set<string>();
  readonly #listeners = new Set<() => void>();
  #isRunning = false;
  #hasFailed = false;
  #version = 0;

  constructor(device: Device, lookUp: NonNullable<ChatOptions["people"]>) {
    this.#device = device;
    this.#lookUp = lookUp;
  }

  readonly getVersion = (): number => this.#version;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  get(id: string): Person {
    const person = this.#known.get(id) ?? PENDING;
    return person === PENDING && this.#hasFailed ? { name: id } : person;
  }

  /** Shows what the device remembers until the callback answers. */
  request(ids: readonly string[]): void {
    const unknown = ids.filter((id) => !this.#known.has(id));
    if (unknown.length > 0) {
      const saved = this.#device.read("people");
      for (const id of unknown) {
        this.#known.set(id, saved.get(id) ?? PENDING);
        this.#waiting.add(id);
      }
      for (const oldest of this.#known.keys()) {
        if (this.#known.size <= KNOWN_MAX) break;
        this.#known.delete(oldest);
        this.#waiting.delete(oldest);
      }
      this.#notify();
    }
    if (this.#isRunning || this.#waiting.size === 0) return;
    this.#isRunning = true;
    queueMicrotask(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (this.#waiting.size > 0) {
      try {
        await this.#load([...this.#waiting].slice(0, BATCH_MAX));
      } catch (error) {
        console.warn("The chat's callback `people` failed:", error);
        this.#hasFailed = true;
        this.#notify();
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        if (this.#listeners.size === 0) break;
      }
    }
    this.#isRunning = false;
  }

  async #load(ids: string[]): Promise<void> {
    const found = await this.#lookUp([...ids]);
    const people = new Map<string, Person>();
    for (const id of ids) {
      const person = Object.hasOwn(found, id) ? found[id] : undefined;
      // Other fields of the application's records must not reach the device.
      people.set(id, { name: String(person?.name ?? "").trim() || id, avatar: person?.avatar });
    }
    for (const [id, person] of people) {
      this.#known.set(id, person);
      this.#waiting.delete(id);
    }
    this.#hasFailed = false;
    this.#device.write("people", people);
    this.#notify();
  }

  #notify(): void {
    this.#version++;
    for (const listener of this.#listeners) listener();
  }
}

/** Looks these users up, except erased ones. The function that it returns changes when an answer arrives. */
export function usePeople(ids: readonly string[]): (id: string) => Person {
  const { directory, texts } = useChat();
  const version = useSyncExternalStore(directory.subscribe, directory.getVersion, () => 0);
  const key = JSON.stringify(ids.filter((id) => !isErasedUser(id)));
  useLayoutEffect(() => directory.request(JSON.parse(key)), [directory, key]);
  const name = texts.deletedAccount;
  return useMemo(() => (id) => (isErasedUser(id) ? { name } : version === 0 ? PENDING : directory.get(id)), [directory, version, name]);
}
