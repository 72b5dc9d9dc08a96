/** The views of one room. It holds those with subscribers and those that were asked for last. Any other lives while the program has it. */
import type { View } from "./view.js";

const RECENT_MAX = 1_000;

export class Views {
  /** The views that have subscribers. */
  readonly used = new Set<View>();
  /** Least recently used first. */
  readonly #recent = new Set<View>();
  /** By name and arguments. */
  readonly #all = new Map<string, { deref: () => View | undefined }>();
  /** Missing in old runtimes, which keep all views. */
  readonly #collector =
    globalThis.FinalizationRegistry && new FinalizationRegistry((key: string) => this.get(key) ?? this.#all.delete(key));

  get(key: string): View | undefined {
    return this.#all.get(key)?.deref();
  }

  values(): View[] {
    return [...this.#all.values()].flatMap((view) => view.deref() ?? []);
  }

  open(key: string, create: () => View): View {
    const known = this.get(key);
    const view = known ?? create();
    if (!known) {
      this.#all.set(key, this.#collector ? new WeakRef(view) : { deref: () => view });
      this.#collector?.register(view, key);
    }
    this.#recent.delete(view);
    this.#recent.add(view);
    if (this.#recent.size > RECENT_MAX) this.#recent.delete(this.#recent.keys().next().value!);
    return view;
  }
}
