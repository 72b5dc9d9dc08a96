/** Coordinates the tabs of one user that share a storage: broadcasts changes, and elects the tab that sends for all. */
import type { Answers } from "./delivery.js";
import type { QueueNews } from "./queue.js";

/** Another tab takes over if the sending one does not answer within this time. Phones freeze tabs that hold a lock. */
const SILENCE_MS = 5_000;

export interface News extends QueueNews {
  /** A new read position. */
  read?: readonly [room: string, offset: number, life?: string | undefined];
  /** Asks the sending tab for a sign of life, and answers. */
  ask?: true;
  awake?: true;
  /** Set with `awake` by releases that can send files. */
  sendsFiles?: true;
  /** On the channel, the groups that are `withFiles`: releases without files would send those in `groups`. */
  fileGroups?: QueueNews["groups"];
  /** Asks the sending tab to discard a group, and answers whether that was possible. */
  discard?: string;
  discarded?: readonly [id: string, done: boolean];
  answers?: Answers;
  /** The user's data was deleted. */
  wiped?: true;
}

export interface TabsHost {
  hear: (news: News) => void;
  /** This tab became the sending one, or stopped being it. */
  lead: (isLeading: boolean) => void;
  /** Whether this tab is online and has unsent messages. */
  isWaiting: () => boolean;
  /** Whether some of them are `withFiles`. */
  hasFiles: () => boolean;
}

export class Tabs {
  isLeading = false;
  /** Of the lock and the channel. */
  #name: string | undefined;
  #channel: BroadcastChannel | undefined;
  /** Web Locks or BroadcastChannel are missing or refused: this tab sends for itself. */
  #isAlone = false;
  /** Whether another tab has shown itself to one that sends for itself. */
  #hasCompany = false;
  #release: (() => void) | undefined;
  #isAwake = true;
  #nudgeTimer: ReturnType<typeof setTimeout> | undefined;
  #laterTimer: ReturnType<typeof setTimeout> | undefined;

  /** @param sharedAs name of the shared storage. Without one, each tab sends for itself. */
  constructor(
    private readonly sharedAs: string | undefined,
    private readonly host: TabsHost,
  ) {}

  /** Joins the tabs of a user, and leaves those of the previous one. */
  open(user: string | undefined): void {
    const name = this.sharedAs === undefined || user === undefined ? undefined : `${this.sharedAs}/${user}`;
    if (name === this.#name) return;
    this.close();
    this.#name = name;
    if (name === undefined) return;
    try {
      this.#channel = new BroadcastChannel(name);
      this.#channel.onmessage = ({ data }: MessageEvent<News>) => {
        if (this.#isAlone && !data.wiped) {
          this.#hasCompany = true;
          if (data.ask) this.tell({ awake: true });
          return;
        }
        // Without unsent messages this tab cannot help: the other one has missed an ack, or has a message that only it knows.
        if (data.ask && this.isLeading && this.host.isWaiting()) this.tell({ awake: true, sendsFiles: true });
        if (data.sendsFiles || ((data.awake || data.stored) && !this.host.hasFiles())) this.#isAwake = true;
        this.host.hear(data.fileGroups ? { ...data, groups: [...(data.groups ?? []), ...data.fileGroups] } : data);
      };
      this.#isAlone = !navigator.locks;
    } catch {
      this.#isAlone = true;
    }
    // Has the sending tab look for what closed tabs have left on disk since it began.
    this.tell({ ask: true });
  }

  tell(news: News): void {
    if (this.#isAlone && !news.wiped && !news.ask && !news.awake) return;
    const fileGroups = news.groups?.filter(({ withFiles }) => withFiles);
    const groups = news.groups?.filter(({ withFiles }) => !withFiles);
    try {
      this.#channel?.postMessage(fileGroups?.length ? { ...news, groups, fileGroups } : news);
    } catch {
      this.#goAlone();
    }
  }

  /** Whether no other tab can begin to send a message now. */
  get isExclusive(): boolean {
    if (this.sharedAs === undefined) return true;
    return this.#isAlone ? this.#channel !== undefined && !this.#hasCompany : this.isLeading;
  }

  /** Runs a task under the lock of the sending tab, if no tab has it. */
  async whileNobodySends(task: () => Promise<void>): Promise<void> {
    if (!this.#channel || this.#isAlone || this.isLeading) return;
    const request = async () => navigator.locks.request(this.#name!, { ifAvailable: true }, (lock) => lock && task());
    await request().catch(() => {
      // The lock was refused or stolen. The tab that sends does the same work first.
    });
  }

  /** Runs a task at once, under the lock `name` unless another tab has it. A crash releases the lock. */
  async tryLock(name: string, task: (isTaken: boolean) => Promise<void>): Promise<void> {
    let result: Promise<void> | undefined;
    const request = async () => navigator.locks.request(name, { ifAvailable: true }, (lock) => (result = task(!lock)));
    if (this.#channel) {
      await request().catch(() => {
        // Web Locks are missing or refused, or `result` has the error.
      });
    }
    return result ?? task(false);
  }

  /** Runs a task after a while, unless one is scheduled already or this tab leaves the others. */
  later(task: () => void): void {
    if (!this.#channel) return;
    this.#laterTimer ??= setTimeout(() => {
      this.#laterTimer = undefined;
      task();
    }, SILENCE_MS);
  }

  /** Waits for the lock of the sending tab, or steals it. Only tabs with a connection compete. */
  compete(steal = false): void {
    if (!this.#channel || this.#isAlone) return this.#lead(true);
    if (this.#release && !steal) return;
    this.#release?.();
    let release = () => {};
    const isReleased = new Promise<void>((resolve) => (release = resolve));
    const abort = new AbortController();
    this.#release = () => {
      release();
      abort.abort();
    };
    const mine = this.#release;
    const hold = () => {
      if (this.#release !== mine) return;
      this.#lead(true);
      return isReleased;
    };
    const request = async () => navigator.locks.request(this.#name!, steal ? { steal } : { signal: abort.signal }, hold);
    const end = (error?: Error) => {
      if (this.#release !== mine) return;
      // Refused, for example where the user blocks site data.
      if (!this.isLeading || error?.name !== "AbortError") return this.#goAlone();
      // Stolen by another tab.
      this.yield();
      this.nudge();
    };
    request().then(() => end(), end);
    // Two senders are harmless, so do not depend on the browser's answer.
    if (steal) this.#lead(true);
  }

  /** Releases the lock. */
  yield(): void {
    clearTimeout(this.#nudgeTimer);
    this.#nudgeTimer = undefined;
    this.#release?.();
    this.#release = undefined;
    this.#lead(false);
  }

  /** Watches the sending tab as long as messages wait, and takes over if it is frozen or idle. */
  nudge(): void {
    if (this.isLeading || this.#nudgeTimer !== undefined || !this.host.isWaiting()) return;
    this.compete();
    this.#isAwake = false;
    this.tell({ ask: true });
    this.#nudgeTimer = setTimeout(() => {
      this.#nudgeTimer = undefined;
      if (!this.#isAwake && !this.isLeading && this.host.isWaiting()) this.compete(true);
      else this.nudge();
    }, SILENCE_MS);
  }

  close(): void {
    this.yield();
    clearTimeout(this.#laterTimer);
    this.#laterTimer = undefined;
    this.#channel?.close();
    // Writes that are still in progress have nobody to tell.
    this.#channel = undefined;
  }

  #goAlone(): void {
    this.#isAlone = true;
    if (this.#release) this.#lead(true);
  }

  #lead(isLeading: boolean): void {
    if (this.isLeading === isLeading) return;
    this.isLeading = isLeading;
    this.host.lead(isLeading);
  }
}
