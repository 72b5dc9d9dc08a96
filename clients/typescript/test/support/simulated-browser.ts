/**
 * Tabs with a shared disk, BroadcastChannel, Web Locks, sockets and a clock. Everything that a tab can await is an event, and a seed
 * decides the order of the events and where tabs pause.
 */
import { setImmediate as microtasksDone } from "node:timers/promises";
import { vi } from "vitest";
import { type Entry, memoryStorage, type Storage, type WebSocketConstructor } from "../../src/index.js";
import { setUpdate } from "../../src/storage/atomic.js";
import { FakeLocalStorage } from "./local-storage.js";

const RealDate = Date;

/** A tab, or a process that never pauses. */
export class Actor {
  pausedUntil = 0;
  isDiskFull = false;
  readonly window = new EventTarget();
  readonly id = crypto.randomUUID();
  isDestroyed = false;
  /** Aborts the transaction that waits for this tab. */
  abort = () => {};
  /** For each source of events, the time of its last one. */
  readonly lastDue = new Map<string, number>();
}

interface Event {
  readonly actor: Actor;
  readonly due: number;
  readonly run: () => void;
}

interface LockRequest {
  readonly tab: Actor;
  readonly leave: () => void;
  readonly grant: () => void;
  readonly abort: () => void;
}

export class SimulatedBrowser {
  now = 1_800_000_000_000;
  /** The probability that a tab pauses before an event. */
  pauseRate = 0;
  readonly disk = memoryStorage();
  readonly #system = new Actor();
  #current = this.#system;
  readonly #events = new Set<Event>();
  #transactions: Promise<unknown> = Promise.resolve();
  /** By name: the holder, and then the requests that wait. */
  readonly #locks = new Map<string, LockRequest[]>();

  /** Replaces globals until `vi.unstubAllGlobals`. */
  constructor(
    private seed: number,
    hasLocks: boolean,
  ) {
    const now = () => this.now;
    vi.stubGlobal("Date", Object.assign(class extends RealDate {}, { now }));
    vi.stubGlobal("performance", { now });
    vi.stubGlobal("setTimeout", (run: () => void, ms = 0) => this.schedule(this.#current, ms, run));
    vi.stubGlobal("clearTimeout", (event: Event) => this.#events.delete(event));
    vi.stubGlobal("fetch", () => Promise.reject(new Error("no list of nodes")));
    vi.stubGlobal("navigator", hasLocks ? { locks: { request: this.#requestLock, query: this.#queryLocks } } : {});
    vi.stubGlobal("localStorage", new FakeLocalStorage());
    vi.stubGlobal("document", {});
    vi.stubGlobal("addEventListener", (type: string, listener: () => void) => this.#current.window.addEventListener(type, listener));
    vi.stubGlobal("BroadcastChannel", this.#channelClass());
  }

  readonly random = (): number => {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return (Math.imul(this.seed ^ (this.seed >>> 15), 2_654_435_761) >>> 0) / 2 ** 32;
  };

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random() * choices.length)]!;
  }

  schedule(actor: Actor, ms: number, run: () => void): Event {
    const event = { actor, due: this.now + Math.ceil(ms), run };
    this.#events.add(event);
    return event;
  }

  /** Ends a page: it gets no more events, and loses its locks and its unfinished transactions. */
  destroy(tab: Actor): void {
    tab.isDestroyed = true;
    tab.abort();
    for (const request of [...this.#locks.values()].flat()) if (request.tab === tab) request.leave();
  }

  /** Runs the events of the next `ms`. A tab that continues gets its oldest event first. */
  async run(ms: number): Promise<void> {
    const end = this.now + ms;
    const timeOf = ({ actor, due }: Event) => Math.max(due, actor.pausedUntil);
    for (;;) {
      for (const event of this.#events) if (event.actor.isDestroyed) this.#events.delete(event);
      let next: Event | undefined;
      for (const event of this.#events) if (!next || (timeOf(event) - timeOf(next) || event.due - next.due) < 0) next = event;
      if (!next || timeOf(next) > end) break;
      this.now = Math.max(this.now, timeOf(next));
      if (next.actor !== this.#system && this.random() < this.pauseRate) {
        next.actor.pausedUntil = this.now + this.pick([5, 20, 20, 50, 50, 200, 2_000, 12_000]);
        continue;
      }
      this.#events.delete(next);
      this.#current = next.actor;
      next.run();
      await microtasksDone();
    }
    this.now = end;
  }

  /** As in IndexedDB, transactions run one at a time, and one that waits for a paused tab blocks the others. */
  storage(tab: Actor, hasUpdate: boolean): Storage {
    const turn = (actor: Actor) => new Promise<void>((resolve) => this.#post(actor, "disk", resolve));
    const transact = <T>(work: () => Promise<T>): Promise<T> => {
      const result = this.#transactions.then(() => turn(this.#system)).then(work);
      this.#transactions = Promise.allSettled([result]);
      return result.finally(() => turn(tab));
    };
    const read: Storage["read"] = async (...range) => JSON.parse(JSON.stringify(await this.disk.read(...range)));
    const write = async (entries: readonly Entry[]) => {
      if (tab.isDiskFull && entries.some(([, value]) => value)) throw new DOMException("full", "QuotaExceededError");
      await this.disk.write(entries);
    };
    const storage: Storage = {
      durable: true,
      sharedAs: "device",
      read: (...range) => transact(() => read(...range)),
      write: (entries) => transact(async () => (tab.isDestroyed ? undefined : write(entries))),
      close: async () => {},
    };
    if (!hasUpdate) return storage;
    setUpdate(storage, (prefixes, decide) =>
      transact(async () => {
        const found = await Promise.all(prefixes.map((prefix) => read(prefix, `${prefix}\uffff`)));
        if (!tab.isDestroyed) await Promise.race([turn(tab), new Promise<void>((resolve) => (tab.abort = resolve))]);
        if (tab.isDestroyed) return;
        const entries = decide(found.flat());
        await turn(this.#system);
        if (!tab.isDestroyed || this.random() < 0.5) await write(entries);
      }),
    );
    return storage;
  }

  /** Puts a network between a tab and a fake server. */
  socket(tab: Actor, Server: WebSocketConstructor): WebSocketConstructor {
    const toServer = (run: () => void) => this.#post(this.#system, "socket", run);
    const toTab = (run: () => void) => this.#post(tab, "socket", run);
    return class {
      onopen?: () => void;
      onmessage?: (event: unknown) => void;
      readonly #peer = new (Server as typeof WebSocket)("");
      constructor() {
        this.#peer.onopen = () => toTab(() => this.onopen?.());
        this.#peer.onmessage = (event) => toTab(() => this.onmessage?.(event));
      }
      send(text: string): void {
        toServer(() => this.#peer.send(text));
      }
      close(): void {
        toServer(() => this.#peer.close());
      }
    };
  }

  /** The events of one source keep their order. */
  #post(actor: Actor, source: string, run: () => void): void {
    const due = Math.max(this.now + this.pick([0, 1, 2, 10]), actor.lastDue.get(source) ?? 0);
    actor.lastDue.set(source, due);
    this.#events.add({ actor, due, run });
  }

  #channelClass(): unknown {
    const browser = this;
    const channels = new Set<Channel>();
    class Channel {
      onmessage?: (event: { data: unknown }) => void;
      readonly tab = browser.#current;
      constructor() {
        channels.add(this);
      }
      postMessage(data: unknown): void {
        for (const other of channels) {
          if (other !== this) browser.#post(other.tab, "channel", () => channels.has(other) && other.onmessage?.({ data }));
        }
      }
      close(): void {
        channels.delete(this);
      }
    }
    return Channel;
  }

  readonly #queryLocks = (): Promise<LockManagerSnapshot> => {
    const held = [...this.#locks].flatMap(([name, [holder]]) => (holder ? { name, clientId: holder.tab.id } : []));
    return new Promise((resolve) => this.#post(this.#current, "locks", () => resolve({ held })));
  };

  readonly #requestLock = (name: string, options: LockOptions, task: (lock: object | null) => unknown): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const tab = this.#current;
      const queue = this.#locks.getOrInsert(name, []);
      const leave = () => {
        const at = queue.indexOf(request);
        if (at >= 0) queue.splice(at, 1);
        if (at === 0) queue[0]?.grant();
      };
      const call = (lock: object | null) =>
        this.#post(tab, "locks", () => Promise.resolve(task(lock)).finally(leave).then(resolve, reject));
      const request: LockRequest = {
        tab,
        leave,
        grant: () => call({}),
        abort: () => this.#post(tab, "locks", () => reject(new DOMException("aborted", "AbortError"))),
      };
      options.signal?.addEventListener("abort", () => {
        if (queue.indexOf(request) < 1) return;
        leave();
        request.abort();
      });
      if (options.ifAvailable && queue.length > 0) call(null);
      else if (options.steal) queue.splice(0, 1, request)[0]?.abort();
      else queue.push(request);
      if (queue[0] === request) request.grant();
    });
}
