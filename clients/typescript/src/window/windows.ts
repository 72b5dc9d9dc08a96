/** The windows of one room. */
import type { RoomWindow, WindowOptions } from "../types/window.js";
import { LiveWindow, type WindowRoom } from "./window.js";

/** Windows without subscribers are empty. This many are remembered, because React asks for one before it subscribes. */
const IDLE_MAX = 1_000;

export class Windows<T> {
  /** The windows that have subscribers, or had some a moment ago. */
  readonly active = new Set<LiveWindow<T>>();
  /** By options, oldest first. */
  readonly #known = new Map<string, LiveWindow<T>>();

  constructor(private readonly room: WindowRoom<T>) {}

  get({ around, time, unread = false, ref, only, page }: WindowOptions = {}): RoomWindow<T> {
    // An id often comes from a link, so a malformed one fails the window instead of throwing.
    const options = { around: around?.toLowerCase(), time, unread, ref: ref?.toLowerCase(), only, page };
    const key = JSON.stringify(options);
    const window = this.#known.get(key) ?? new LiveWindow(options, this.room, this.active);
    this.#known.set(key, window);
    for (const [other, candidate] of this.#known) {
      if (this.#known.size <= this.active.size + IDLE_MAX) break;
      if (!this.active.has(candidate)) this.#known.delete(other);
    }
    return window.api;
  }
}
