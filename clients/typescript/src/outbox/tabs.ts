/** Connects the tabs of one user that share a storage, and elects the tab that sends. That only saves traffic: several senders are safe. */

import { within } from "../base/time.js";
import { follow, uuid } from "../base/uuid.js";
import type { Channel, LockRequest, Sharing } from "../platform/sharing.js";
import type { Group } from "./group.js";
import { LocalArea } from "./local.js";
import type { News } from "./news.js";

/** Another tab takes over if the sending one does not answer within this time. Phones freeze tabs that hold a lock. */
const SILENCE_MS = 5_000;
/** Prefix of a lock that a tab holds while it has or requests the sender's lock. Releases up to 0.5 do not take it. */
const TRANSACTS = "roomkeeper:transacts/";
/** How long to wait for the list of locks. */
const QUERY_MS = 1_000;

interface Broadcast extends News {
  /** Missing in the broadcasts of releases up to 0.5, whose tabs send from their memory. */
  transacts?: true;
  /** Set by a sending tab that is sure that no tab of such a release sends. */
  excludesReleases?: boolean;
  /** Has the sending tab read the disk, and answer with `awake`. */
  ask?: boolean;
  awake?: true;
  /** Set with `awake` by a tab that sees the waiting files and can send them. */
  sendsFiles?: boolean;
  /** Without Web Locks, the tab with the greatest claim sends. */
  claim?: string;
  /** Each of these means "read again". Only tabs of those releases use the values; some must not see groups that are `withFiles`. */
  groups?: readonly Group[];
  fileGroups?: readonly Group[];
  removed?: readonly string[];
  /** Set with them if no content was taken back or replaced. */
  keepsContent?: boolean;
  /** A tab of those releases asks the sending tab to discard a group, and gets the result. */
  discard?: string;
  discarded?: readonly [id: string, isDone: boolean];
}

export interface TabsHost {
  hear: (news: News) => void;
  /** Another tab has changed the outbox. */
  outdated: (keepsContent: boolean) => void;
  /** Reads the outbox. Returns false if the disk fails. */
  load: () => Promise<boolean>;
  discard: (id: string) => Promise<boolean>;
  /** This tab became the sending one, or stopped being it. */
  lead: (isLeading: boolean) => void;
  /** Whether this tab is online and has unsent messages. */
  isWaiting: () => boolean;
  /** Whether some of them are `withFiles`, and this tab has the code to send those. */
  hasFiles: () => boolean;
}

export class Tabs {
  isLeading = false;
  /** Whether a tab of a release that sends from its memory has been heard. */
  hasRelease = false;
  /** Whether such a tab may be the sending one. */
  #mayReleaseSend = false;
  #hasCompany = false;
  /** Of the lock and the channel. */
  #name: string | undefined;
  #channel: Channel | undefined;
  /** False if Web Locks are missing or refused. */
  #hasLocks: boolean;
  readonly #sharing: Sharing;
  /** Whether the previous sender has released the lock. One that has lost it may not know that yet. */
  #isGranted = false;
  #claim = "";
  #unlock: (() => void) | undefined;
  #isAwake = true;
  #watchTimer: ReturnType<typeof setTimeout> | undefined;

  /**
   * @param sharedAs name of the shared storage. Without one, each tab sends for itself.
   * @param hasTransactions whether the storage can read and write atomically without a lock
   */
  constructor(
    readonly sharedAs: string | undefined,
    readonly hasTransactions: boolean,
    sharing: Sharing,
    private readonly host: TabsHost,
  ) {
    this.#sharing = sharing;
    this.#hasLocks = sharing.locks !== undefined;
  }

  /** The part of `localStorage` with this prefix that belongs to the shared storage. */
  localArea(prefix: string): LocalArea | undefined {
    return this.isShared ? new LocalArea(`${this.sharedAs}:${prefix}`, this.#sharing) : undefined;
  }

  get isShared(): boolean {
    return this.sharedAs !== undefined;
  }

  /** Whether every tab that begins an attempt will see the result of a transaction that runs now. */
  get isExclusive(): boolean {
    const isAtomic = this.hasTransactions || this.#hasLocks || (this.#channel !== undefined && !this.#hasCompany);
    return isAtomic && (this.#isGranted || !this.#mayReleaseSend);
  }

  /** Joins the tabs of a user, and leaves those of the previous one. */
  open(user: string | undefined): void {
    const name = this.sharedAs === undefined || user === undefined ? undefined : `${this.sharedAs}/${user}`;
    if (name === this.#name) return;
    this.close();
    this.#name = name;
    this.join();
  }

  /** Opens the user's channel, also after `close`. */
  join(): void {
    if (this.#name === undefined || this.#channel) return;
    try {
      this.#channel = this.#sharing.channel?.(this.#name);
      if (this.#channel) this.#channel.onmessage = ({ data }) => this.#hear(data as Broadcast);
    } catch {
      // Without a channel, this tab sends whatever it finds on disk.
    }
    // A sending tab of an earlier release reveals itself by answering the discard.
    this.tell({ ask: true, discard: "" });
  }

  tell(news: Broadcast): void {
    try {
      this.#channel?.postMessage({ ...news, transacts: true, excludesReleases: this.#isGranted });
    } catch {
      this.#channel = undefined;
      if (this.#unlock) this.#lead(true);
    }
  }

  /** Has the other tabs read the outbox again. New groups are left out, so that even a tab of an earlier release has to read them. */
  announce(rewritten: readonly Group[], removed: readonly string[], { hasNew = false, keepsContent = false } = {}): void {
    const groups = rewritten.filter(({ withFiles }) => !withFiles);
    this.tell({ groups, fileGroups: rewritten.filter(({ withFiles }) => withFiles), removed, keepsContent, ask: hasNew });
  }

  /** Finds out whether a tab of an earlier release has the sender's lock. A paused one answers no broadcast. */
  async identifySender(): Promise<void> {
    if (!this.#channel || !this.#hasLocks || this.#isGranted) return;
    const query = async () => {
      const { held = [] } = await this.#sharing.locks!.query();
      const sender = held.find(({ name }) => name === this.#name);
      if (!sender || held.some(({ name, clientId }) => clientId === sender.clientId && name?.startsWith(TRANSACTS))) return;
      this.hasRelease = true;
      this.#mayReleaseSend = true;
    };
    // A browser that refuses the query refuses the lock to every tab.
    await within(Promise.allSettled([query()]), QUERY_MS);
  }

  /** Runs a transaction. Beside a tab of an earlier release, it takes the sender's lock if that is free. */
  excludingReleases(task: (isLocked: boolean) => Promise<void>): Promise<void> {
    if (this.isExclusive || !this.#channel) return task(false);
    return this.#locked(this.#name!, { ifAvailable: true }, (lock) => task(!!lock));
  }

  /** Runs a task at once, under the lock `name` unless another tab has it. A crash releases the lock. */
  tryLock(name: string, task: (isTaken: boolean) => Promise<void>): Promise<void> {
    return this.#locked(name, { ifAvailable: true }, (lock) => task(lock === null));
  }

  /** Runs a task while no other tab runs one, for a storage without transactions. */
  inMutex(task: () => Promise<void>): Promise<void> {
    return this.#locked(`${this.sharedAs}:outbox`, {}, task);
  }

  /** Waits for the lock of the sending tab, or steals it. Only tabs with a connection compete. */
  compete(steal = false): void {
    if (this.isLeading) return;
    if (!this.#channel || !this.#hasLocks) {
      this.#claim = uuid();
      this.tell({ claim: this.#claim });
      this.#lead(true);
    } else if (steal || !this.#unlock) void this.#holdLock(steal);
  }

  /** Stops sending. */
  yield(): void {
    clearTimeout(this.#watchTimer);
    this.#watchTimer = undefined;
    this.#unlock?.();
    this.#unlock = undefined;
    this.#isGranted = false;
    this.#lead(false);
  }

  /** Watches the sending tab as long as messages wait, and takes over if it is frozen or idle. */
  watch(): void {
    if (this.isLeading || this.#watchTimer !== undefined || !this.host.isWaiting()) return;
    if (this.#hasLocks) this.compete();
    this.#isAwake = false;
    this.tell({ ask: true });
    this.#watchTimer = setTimeout(() => {
      this.#watchTimer = undefined;
      if (!this.#isAwake && this.host.isWaiting()) this.compete(true);
      else this.watch();
    }, SILENCE_MS);
  }

  close(): void {
    this.yield();
    this.#channel?.close();
    this.#channel = undefined;
  }

  #hear(news: Broadcast): void {
    const { transacts, claim, discard } = news;
    this.#hasCompany = true;
    this.hasRelease ||= !transacts;
    if (!transacts || news.excludesReleases) this.#mayReleaseSend = !transacts;
    if (news.sendsFiles || ((news.awake || news.stored) && !this.host.hasFiles())) this.#isAwake = true;
    if (claim && claim > this.#claim && !this.#hasLocks) {
      follow(claim);
      this.yield();
      this.watch();
    }
    this.host.hear(news);
    if (news.groups || news.removed || (news.stored && !transacts)) this.host.outdated(news.keepsContent === true);
    if (news.ask && this.isLeading) void this.#answer();
    // Without locks, a new tab has to learn that it is not alone.
    if (news.ask && !this.#hasLocks) this.tell({});
    if (discard && this.isLeading) void this.host.discard(discard).then((isDone) => this.tell({ discarded: [discard, isDone] }));
  }

  /** A frozen page still receives broadcasts, so the answer depends on what sending needs: the disk and timers. */
  async #answer(): Promise<void> {
    if (!(await this.host.load())) return;
    setTimeout(() => this.isLeading && this.host.isWaiting() && this.tell({ awake: true, sendsFiles: this.host.hasFiles() }));
  }

  async #holdLock(steal: boolean): Promise<void> {
    this.#unlock?.();
    const abort = new AbortController();
    const { signal } = abort;
    this.#unlock = () => abort.abort();
    const hold = async () => {
      if (signal.aborted) return;
      const unlocked = new Promise((resolve) => signal.addEventListener("abort", resolve));
      this.#isGranted = !steal;
      this.#lead(true);
      await unlocked;
    };
    let unmark = (): void => {};
    const ended = new Promise<void>((resolve) => (unmark = resolve));
    void this.#locked(TRANSACTS + uuid(), {}, () => ended);
    if (steal) {
      void this.identifySender();
      // The browser may never answer.
      this.#lead(true);
    }
    let isStolen = false;
    try {
      await this.#sharing.locks!.request(this.#name!, steal ? { steal } : { signal }, hold);
    } catch (error) {
      isStolen = (error as Error).name === "AbortError";
    }
    unmark();
    if (signal.aborted) return;
    this.yield();
    // Otherwise it was refused, for example where the user blocks site data.
    this.#hasLocks = isStolen;
    this.compete();
    this.watch();
  }

  /** The task gets `undefined` if there are no locks. */
  async #locked(name: string, options: LockRequest, task: (lock?: object | null) => Promise<void>): Promise<void> {
    if (!this.isShared || !this.#hasLocks) return task();
    let result: Promise<void> | undefined;
    try {
      await this.#sharing.locks!.request(name, options, (lock) => (result = task(lock)));
    } catch (error) {
      if (!result && (error as Error).name !== "AbortError") this.#hasLocks = false;
    }
    return result ?? task();
  }

  #lead(isLeading: boolean): void {
    if (this.isLeading === isLeading) return;
    this.isLeading = isLeading;
    this.host.lead(isLeading);
  }
}
