/** Keeps one session socket open: reconnects, heartbeats and token renewal. */
import type { NoToken } from "./token.js";
import { Addresses } from "./addresses.js";
import { RoomkeeperError } from "../types/errors.js";
import { explain } from "../wire/lineage.js";
import { type Request, Retry, RetryBudget } from "./retry.js";
import { guard, Store } from "../base/store.js";
import { atLeast, background, later } from "../base/time.js";
import { claimOf, parseToken } from "./token.js";
import { FallbackSocket } from "./transport/fallback.js";
import { TransportSelector } from "./transport/selector.js";
import { BROKEN, type Endpoint, type Listener } from "./transport/socket.js";
import type { ClientOptions, LogEntry } from "../types/options.js";
import type { ConnectionSnapshot } from "../types/connection.js";
import { PROBE_MS, SilenceLimit, Watchdog } from "./watchdog.js";
import { NO_LIFE, ServerError, tokenRefused } from "../wire/protocol.js";
import type { Commands, Frame, HelloOk, Push, Target } from "../wire/protocol.js";
import type { Platform } from "../platform/platform.js";
import { byteLength } from "../base/json.js";

/** What every `hello` says about this client. */
const CLIENT = { client: "roomkeeper-ts 0.8.0", features: ["compact"] } as const;
/** Time limit for the handshake, and the shortest one for the reply to `hello`. */
const OPEN_MS = 10_000;
/** How long a call waits for the first connection, or the next one after a planned close. That leaves time for a second node if the first is silent. */
const CALL_WAIT_MS = 15_000;
/** The token callback is called again if it has not answered within this time. A late answer still counts. */
const TOKEN_MS = 10_000;
/** Pauses after refusals of the token. The first token may just have expired. One more refusal signs the user out. */
const REFUSED_MS = [0, 1_000, 4_000];
/** The node sends its client to another one. It paces these closes itself. */
const DISMISSED = 4301;
/** Ends the reason of such a close if the node has run none of the unanswered commands. */
const ALL_ANSWERED = "[all_answered]";
/** After this many dismissals without a stable connection between them, further ones count as failures. */
const DISMISSALS_MAX = 5;
/** This close code ends by itself, when other connections of the user close or time out. */
const TOO_MANY_SOCKETS = 4504;
const RETRY_MS_MIN = 300;
const RETRY_MS_MAX = 20_000;
/** Shortest time between two attempts to renew a token. */
const RENEW_MS_MIN = 1_000;
/** A client in the background sends a heartbeat when a command has waited this long. A hidden tab may be sending for a visible one. */
const OVERDUE_MS = 5_000;
/** The retry delay starts over after a connection that lasted this long. */
const STABLE_MS = 5_000;

/** Callbacks into the client. */
export interface Host {
  /** Resolves when the storage has been read. */
  device: () => Promise<string>;
  token: (token: string) => void;
  noToken: (why: NoToken) => void;
  /** The node has named the user. `online` follows. */
  greeted: (hello: HelloOk, token: string | undefined) => void;
  /** The node has accepted a fresh token. */
  renewed: () => void;
  /** The token was revoked, which is also the first step of erasing a user. */
  revoked: () => void;
  /** `failure` or `isClosed` has changed. */
  failed: () => void;
  /** `hello` was answered: commands can be sent. */
  online: () => void;
  /** The connection was lost. Pending commands have been rejected; their results are unknown. */
  offline: () => void;
  push: (push: Push) => void;
  /** The joined rooms, for a heartbeat. */
  beat: () => Commands["heartbeat"][0]["rooms"];
}

interface Waiting {
  /** Length of the command. */
  readonly size: number;
  resolve: (ok: never) => void;
  reject: (error: RoomkeeperError) => void;
}

/** A socket and its pending commands. */
interface Link {
  readonly socket: FallbackSocket;
  /** With the newest token, for probes. */
  endpoint: Endpoint;
  readonly waiting: Map<number, Waiting>;
  /** The result of the token callback. */
  readonly token: string | RoomkeeperError | undefined;
  /** The token that has replaced it on this socket. */
  renewed?: string;
  /** When `hello` was answered. */
  greetedAt?: number;
  /** The last error that concerns the connection itself; it explains the close code. */
  lastError?: RoomkeeperError;
  /** What the heartbeats have said of each room since its last join. */
  seen: ReturnType<Host["beat"]>;
  /** In the background: checks for an overdue reply. */
  timer?: ReturnType<typeof setTimeout> | undefined;
  readonly watchdog: Watchdog;
  /** Whether the socket was given up as silent. */
  isSilent: boolean;
  /** Called then, for the HTTP requests to its node. */
  readonly onSilence: Set<() => void>;
}

export class Connection {
  #snapshot: ConnectionSnapshot = { status: "offline" };
  #isObserved = false;
  readonly state = new Store(
    () => this.#snapshot,
    (used) => (this.#isObserved = used),
  );
  limits: HelloOk["limits"] = { max_frame: 1_048_576, max_message: 65_536, max_batch: 1_000 };
  /** The configured addresses, and those of other nodes that the cluster has named. */
  readonly #addresses: Addresses;
  readonly transports: TransportSelector;
  /** Only `setBackground` changes this. */
  isInBackground = false;
  readonly #budget = new RetryBudget();
  readonly #silenceLimit = new SilenceLimit();
  #link: Link | undefined;
  /** Changes when the answers of the token callback that are still due become outdated. */
  #attempt = 0;
  /** False until `connect`, and after `disconnect`. */
  #isWanted = false;
  /** Resolves when the last call of the token callback has been handled. */
  identified: Promise<void> | undefined;
  /** Calls that are made before this time wait for a connection. */
  #callsWaitUntil = Infinity;
  /** The error of the commands that the last planned close has left unanswered. */
  #notRun: RoomkeeperError | undefined;
  /** Resumes the calls that wait for a connection, oldest first. */
  readonly #earlyCalls = new Set<() => void>();
  #failures = 0;
  #dismissals = 0;
  #tokensRefused = 0;
  #nextId = 1;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #beatTimer: ReturnType<typeof setTimeout> | undefined;
  #tokenTimer: ReturnType<typeof setTimeout> | undefined;
  /** How far this device's clock is ahead of the server's. */
  #aheadMs = 0;
  /** How long the last `hello` took. `now` may be too early by that much. */
  helloMs = 0;

  constructor(
    private readonly options: ClientOptions,
    readonly platform: Platform,
    private readonly host: Host,
    /** For a consumer's connection: the client's own, which finds out what the network allows. */
    private readonly main?: Connection,
  ) {
    const urls = options.url ?? platform.origin;
    if (urls === undefined) throw new TypeError("url: expected the address of a node, such as http://127.0.0.1:7700");
    this.#addresses = new Addresses(typeof urls === "string" ? [urls] : [...urls], options.spread ?? false, platform.fetch);
    this.transports = new TransportSelector(options);
  }

  get isOnline(): boolean {
    return this.#snapshot.status === "online";
  }

  get isClosed(): boolean {
    return this.#snapshot.status === "closed";
  }

  /** The error of a connection that does not recover by itself. */
  get failure(): RoomkeeperError | undefined {
    const { status, error } = this.#snapshot;
    return status === "failed" || status === "signed-out" ? error : undefined;
  }

  /** What an HTTP request needs to act as this connection's user on its node. `undefined` unless it is online. */
  get credentials(): { url: string; token: string | undefined; user: string | undefined; onSilence: Set<() => void> } | undefined {
    const link = this.#link;
    if (!link || !this.isOnline) return undefined;
    const token = link.renewed ?? (typeof link.token === "string" ? link.token : undefined);
    const user = token === undefined || this.options.user ? this.#snapshot.user : undefined;
    return { url: link.endpoint.url, token, user, onSilence: link.onSilence };
  }

  /** Shows the connection's failure in a snapshot that would wait for it. */
  withFailure<S extends { readonly status: string }>(snapshot: S): S {
    const error = this.failure;
    return error && (snapshot.status === "loading" || snapshot.status === "stale") ? { ...snapshot, status: "failed", error } : snapshot;
  }

  /** Calls the application's log hook, once the client has finished its current change. */
  log(entry: LogEntry): void {
    const { log } = this.options;
    if (log) queueMicrotask(() => guard(() => log(entry)));
  }

  /** The server's time, in milliseconds since the Unix epoch. This device's clock may be wrong by days. */
  now(): number {
    return Date.now() - this.#aheadMs;
  }

  /** Whether `connect` would do nothing. */
  get isBusy(): boolean {
    return ["closed", "online", "connecting"].includes(this.#snapshot.status);
  }

  /** Connects now instead of waiting for the next attempt. It first tries the node and the transport of another connection, if given. */
  connect({ url, transport }: Partial<ConnectionSnapshot> = {}): void {
    if (this.isBusy) return;
    if (url !== undefined) this.#addresses.select(url);
    if (transport !== undefined) this.transports.succeeded(transport);
    this.#reconnect();
  }

  #reconnect(): void {
    this.#attempt++;
    this.#tokensRefused = 0;
    this.#isWanted = true;
    this.#show({ status: "connecting" });
    this.#drop("the client connects again");
    this.#open();
  }

  /** Asks the token callback who the user is, without connecting. */
  identify(): void {
    this.identified = this.#ask();
  }

  /** Goes offline until `connect`; with `closed`, permanently. */
  disconnect(status: "offline" | "closed" = "offline"): void {
    this.#isWanted = false;
    this.transports.stopProbe();
    this.#stopTimers();
    if (!this.isClosed) this.#show({ status });
    this.#drop("the client was disconnected");
  }

  /** Stops until `connect`. */
  signOut(error: RoomkeeperError): void {
    this.#attempt++;
    this.#stopTimers();
    this.transports.stopProbe();
    this.#stop("signed-out", error);
    this.#drop(error.message);
  }

  /** Checks the connection or the running attempt after an event that often breaks them, or reconnects without delay. */
  wake(keepsAttempt?: boolean): void {
    if (this.#snapshot.retryAt !== undefined) this.#open();
    else if (this.isOnline) this.#beat(PROBE_MS);
    else if (!keepsAttempt && this.#snapshot.status === "connecting") {
      // The attempt's next step replaces this timer.
      clearTimeout(this.#retryTimer);
      this.#retryTimer = setTimeout(() => this.#reconnect(), PROBE_MS);
    }
  }

  /** Asks for slower heartbeats, or returns to the usual ones and checks the connection. Returns whether that is a change. */
  setBackground(isInBackground: boolean): boolean {
    if (isInBackground === this.isInBackground) return false;
    this.isInBackground = isInBackground;
    if (this.isOnline) this.#askForPace(this.#link!);
    if (!isInBackground) this.wake();
    return true;
  }

  #askForPace(link: Link): void {
    this.#send(link, "hello", { ...CLIENT, background: this.isInBackground }, (hello) => this.#scheduleBeat(hello.heartbeat_ms)).catch(() => {
      // The former interval stays. The node pings a client that is slower than it expects.
    });
  }

  /** Sends a command. Rejects with a {@link RoomkeeperError}. `taken` gets the result before anything else is received. */
  request<C extends keyof Commands>(command: C, fields: Commands[C][0], taken?: (ok: Commands[C][1]) => void): Promise<Commands[C][1]> {
    if (this.isClosed) return Promise.reject(closed());
    if (!this.#link || !this.isOnline) {
      const { error } = this.#snapshot;
      return Promise.reject(offline(error ? `there is no connection: ${error.message}` : "there is no connection"));
    }
    const reply = this.#send(this.#link, command, fields, taken);
    return "life" in fields ? reply.catch((error) => explain(this, fields as Target, error)) : reply;
  }

  /** Sends a signal without an id, which gets no reply. Returns false if the signal has to be sent as a usual command. */
  signal(signal: Commands["signal"][0]): boolean {
    const text = JSON.stringify({ signal });
    // The node would answer a long one with an error that seems to concern the connection.
    const mayPost = this.isOnline && byteLength(text) < this.limits.max_message;
    if (mayPost) this.#link!.socket.send(text);
    return mayPost;
  }

  /** Sends a command of the application. Unlike `request`, it follows the rules of `afterStart`. */
  call<C extends keyof Commands>(command: C, fields: Commands[C][0]): Promise<Commands[C][1]> {
    return this.afterStart(() => this.request(command, fields));
  }

  /**
   * Runs a task at once, unless the first connection or the one after a planned close is being made: then when that succeeds, fails for
   * good or takes too long. Repeats the task if a planned close has kept its command from running.
   */
  async afterStart<T>(task: () => Promise<T>): Promise<T> {
    const { user } = this.#snapshot;
    if (this.#isStarting) {
      await new Promise<void>((resolve) => {
        const resume = () => {
          clearTimeout(timer);
          this.#earlyCalls.delete(resume);
          resolve();
        };
        const timer = setTimeout(resume, CALL_WAIT_MS);
        this.#earlyCalls.add(resume);
      });
    }
    if (user && user !== this.#snapshot.user) throw offline("another user has signed in");
    return task().catch((error: unknown) => {
      if (error !== this.#notRun) throw error;
      return this.afterStart(task);
    });
  }

  get #isStarting(): boolean {
    return Date.now() < this.#callsWaitUntil && ["connecting", "waiting"].includes(this.#snapshot.status);
  }

  /** Paces the retries of a request together with all others on this connection. */
  retrying(request: Request): Retry {
    return new Retry(this.#budget, request);
  }

  #send<C extends keyof Commands>(link: Link, command: C, fields: Commands[C][0], taken?: (ok: Commands[C][1]) => void): Promise<Commands[C][1]> {
    const id = this.#nextId++;
    const text = JSON.stringify({ id, [command]: fields });
    // The server would close the connection for this.
    if (text.length * 3 > this.limits.max_frame && byteLength(text) > this.limits.max_frame) {
      return Promise.reject(new RoomkeeperError("too_large", `${command}: a command has at most ${this.limits.max_frame} bytes`, false));
    }
    if (this.isInBackground) {
      link.timer ??= background(() => {
        link.timer = undefined;
        if (link === this.#link && link.waiting.size) this.#beat();
      }, OVERDUE_MS);
    }
    return new Promise((resolve, reject) => {
      const { room, life } = fields as Partial<Target>;
      const settle = (ok: Commands[C][1]) => {
        if (command === "join") delete link.seen[room!];
        taken?.(ok);
        resolve(ok);
      };
      const fail = (error: RoomkeeperError) => {
        const isExpected = life === NO_LIFE && error.code === "recreated";
        if (error instanceof ServerError && !isExpected) this.log({ level: "debug", message: `${command} failed`, room, error });
        reject(error);
      };
      link.waiting.set(id, { size: text.length, resolve: settle, reject: fail });
      try {
        link.socket.send(text);
        link.watchdog.sent(text.length);
      } catch (error) {
        if (!(error instanceof RoomkeeperError)) return this.#lose(link, BROKEN, `the socket cannot send: ${describe(error)}`);
        link.waiting.delete(id);
        reject(error);
      }
    });
  }

  #open(): void {
    this.#stopTimers();
    if (!this.#isSignedOut) this.#show({ status: "connecting" });
    this.#retryTimer = setTimeout(() => {
      if (!this.#isSignedOut) this.host.noToken("unusable");
      this.#retry(new RoomkeeperError("client_token", `the token callback has not answered within ${TOKEN_MS / 1_000} s`, true));
    }, TOKEN_MS);
    this.identify();
  }

  /** A refused token is tried again in this state, which only a successful `hello` ends. */
  get #isSignedOut(): boolean {
    return this.#snapshot.status === "signed-out";
  }

  /** Calls the token callback and connects. Of several calls that are running, the first to answer counts. */
  async #ask(): Promise<void> {
    const attempt = this.#attempt;
    // The callback may use the client, which `createClient` has not returned yet.
    const asked = Promise.resolve().then(async () => this.options.token && parseToken(await this.options.token()));
    const [device, token] = await Promise.allSettled([this.host.device(), asked]);
    if (attempt !== this.#attempt) return;
    this.#attempt++;
    this.#stopTimers();
    if (token.status === "rejected") return this.#failToken(token.reason);
    if (!this.#isSignedOut && token.value !== undefined) {
      if (typeof token.value === "string") this.host.token(token.value);
      else this.host.noToken("unusable");
    }
    if (!this.#isWanted) return;
    if (device.status === "fulfilled") return this.#dial(device.value, token.value);
    const cause: unknown = device.reason;
    this.#stop("failed", new RoomkeeperError("client_protocol", `ids need crypto.getRandomValues: ${describe(cause)}`, false, { cause }));
  }

  #dial(device: string, answer: Link["token"]): void {
    // Without a token the client still tries: a cluster for development needs none.
    const token = typeof answer === "string" ? answer : undefined;
    if (!this.#isSignedOut) this.#show({ status: "connecting" });
    const url = this.#addresses.current;
    const { user } = this.options;
    const id = this.#nextId++;
    const hello = JSON.stringify({ id, hello: { ...CLIENT, device, ...(token && { token }), ...(user && { user }) } });
    const endpoint = { url, hello, platform: this.platform, WebSocket: this.options.WebSocket ?? this.platform.webSocket(), maxFrame: () => this.limits.max_frame, pollLimit: (this.main ?? this).transports.pollLimit };
    const transports = this.transports.candidates(endpoint);
    if (transports.length === 0) {
      const message = 'there is no WebSocket here: install the package "ws" and pass its class, as in createClient({ WebSocket })';
      return this.#stop("failed", new RoomkeeperError("client_protocol", message, false));
    }
    const listener: Listener = {
      opened: () => {
        clearTimeout(this.#retryTimer);
        this.#retryTimer = setTimeout(() => this.#timeOut(link, `${url} does not answer`), Math.max(OPEN_MS, this.#silenceLimit.ms));
      },
      frame: (data) => this.#receive(link, data),
      closed: (code, reason) => {
        const lost = link.greetedAt === undefined ? `cannot connect to ${url}` : `the connection to ${url} was lost`;
        this.#lose(link, code, reason && code === BROKEN ? `${lost}: ${reason}` : reason || lost);
      },
    };
    let socket: FallbackSocket;
    try {
      socket = new FallbackSocket(transports, endpoint, listener);
    } catch (cause) {
      // For example an http address on an https page.
      const isLasting = this.#addresses.count === 1 && /^(Security|Syntax|Type)Error/.test(describe(cause));
      const error = new RoomkeeperError("client_protocol", `${url}: ${describe(cause)}`, !isLasting, { cause });
      this.#addresses.failed();
      return isLasting ? this.#stop("failed", error) : this.#retry(error);
    }
    const watchdog = new Watchdog(this.#silenceLimit, {
      unsent: () => socket.bufferedAmount,
      unanswered: () => [...link.waiting.values()].reduce((sum, { size }) => sum + size, 0),
      silent: () => this.#timeOut(link, "the node does not answer"),
    });
    const link: Link = { socket, endpoint, waiting: new Map(), token: answer, seen: {}, watchdog, isSilent: false, onSilence: new Set() };
    this.#link = link;
    const askedAt = Date.now();
    this.#retryTimer = setTimeout(() => this.#abandon(link, `${url} does not answer`), OPEN_MS);
    new Promise<HelloOk>((resolve, reject) => link.waiting.set(id, { size: hello.length, resolve, reject })).then(
      (ok) => {
        this.helloMs = Math.max(0, Date.now() - askedAt);
        this.#greeted(link, url, ok, token);
        void this.#addresses.learn(url, token, ok.nodes);
      },
      (error: RoomkeeperError) => {
        link.lastError = error;
        if (!error.retry) this.#lose(link, error.code === "unauthorized" ? 4500 : 4502, error.message);
      },
    );
  }

  #greeted(link: Link, url: string, hello: HelloOk, token: string | undefined): void {
    if (link !== this.#link) return;
    clearTimeout(this.#retryTimer);
    link.greetedAt = Date.now();
    this.#addresses.succeeded();
    const transport = link.socket.transport!;
    this.transports.succeeded(transport);
    this.limits = hello.limits;
    this.#aheadMs = hello.time === undefined ? 0 : Date.now() - hello.time;
    this.#tokensRefused = 0;
    this.#renewBefore(hello.expires);
    this.#scheduleBeat(hello.heartbeat_ms);
    if (this.isInBackground) this.#askForPace(link);
    this.host.greeted(hello, token);
    this.#show({ status: "online", user: hello.user, node: hello.node, url, transport, clockAheadMs: this.#aheadMs, erasedAt: hello.erased });
    this.host.online();
  }

  #receive(link: Link, data: unknown): void {
    if (link !== this.#link) return;
    const text = String(data);
    let frame: Frame;
    try {
      frame = { ...JSON.parse(text) } as Frame;
    } catch {
      link.lastError = new RoomkeeperError("client_protocol", "the server sent a frame that is not JSON: check the address", true);
      return this.#lose(link, BROKEN, link.lastError.message);
    }
    if (frame.id === undefined) {
      link.watchdog.pushed(text.length);
      return this.host.push(frame);
    }
    if (frame.id !== 0) link.watchdog.stop();
    const error = frame.error && new ServerError(frame.error);
    if (frame.id === 0 && error) link.lastError = error;
    const waiting = link.waiting.get(frame.id);
    link.waiting.delete(frame.id);
    if (error) waiting?.reject(error);
    else waiting?.resolve(frame.ok as never);
  }

  /** The node has accepted the socket, but does not reply. */
  #timeOut(link: Link, reason: string): void {
    this.#silenceLimit.exceeded();
    this.#abandon(link, reason);
  }

  /** Gives up a silent socket. */
  #abandon(link: Link, reason: string): void {
    this.#addresses.avoid(link.endpoint.url);
    link.isSilent = true;
    for (const listener of link.onSilence) listener();
    this.#lose(link, BROKEN, reason);
  }

  /** The socket was closed, or is given up. */
  #lose(link: Link, code: number, reason: string): void {
    if (link !== this.#link) return;
    const wasStable = link.greetedAt !== undefined && Date.now() - link.greetedAt > STABLE_MS;
    const error = link.lastError ?? offline(reason);
    this.#attempt++;
    this.#stopTimers();
    if (code === 4500) {
      this.#refused(link, error);
    } else if (code > 4500 && code < 4600 && code !== TOO_MANY_SOCKETS) {
      const says = code === 4502 && !link.lastError ? new RoomkeeperError("client_protocol", reason, false) : error;
      this.#stop("failed", says);
    } else {
      if (wasStable) {
        this.#failures = 0;
        this.#dismissals = 0;
      }
      // If requests hang too, the event stream is not to blame.
      const isFrozen = link.isSilent && link.socket.bufferedAmount > 0;
      if (link.greetedAt !== undefined) this.transports.lost(code === BROKEN && !isFrozen, Date.now() - link.greetedAt);
      else if (!link.socket.transport) this.transports.failed(link.endpoint);
      this.#addresses.failed();
      const isPlanned = code === DISMISSED && link.greetedAt !== undefined && ++this.#dismissals <= DISMISSALS_MAX;
      if (isPlanned && reason.endsWith(ALL_ANSWERED)) {
        this.#callsWaitUntil = Date.now() + CALL_WAIT_MS;
        this.#notRun = offline(reason);
        for (const { reject } of link.waiting.values()) reject(this.#notRun);
      }
      if (isPlanned) this.#retry(error, 0);
      else this.#retry(error);
    }
    this.#drop(error.message);
  }

  /** The node did not accept the token, or its lack. */
  #refused(link: Link, error: RoomkeeperError): void {
    const why = error.code === "client_offline" ? tokenRefused(error.message) : error;
    if (why.cause === "token_revoked") this.host.revoked();
    if (link.token === undefined) return this.#stop("signed-out", why);
    if (typeof link.token !== "string") return this.#retry(link.token);
    const delay = REFUSED_MS[this.#tokensRefused++];
    if (delay === undefined) this.#stop("signed-out", why);
    this.#retry(why, delay);
  }

  #failToken(error: unknown): void {
    if (error instanceof RoomkeeperError && !error.retry) return this.#isWanted ? this.signOut(error) : this.host.noToken("signed-out");
    if (!this.#isSignedOut) this.host.noToken("threw");
    if (this.#isWanted) this.#retry(new RoomkeeperError("client_token", `the token callback failed: ${describe(error)}`, true, { cause: error }));
  }

  #stop(status: "signed-out" | "failed", error: RoomkeeperError): void {
    if (this.#snapshot.status === status && this.#snapshot.error?.message === error.message) return;
    // A script would otherwise hang or exit without a word.
    if (!this.#isObserved && !this.options.log) console.error(`Roomkeeper: the connection is ${status}: ${error.message}`);
    this.#show({ status, error });
    if (status === "signed-out") this.host.noToken("signed-out");
  }

  /** Schedules the next attempt, by default with full jitter, so that the clients of a failed node do not reconnect all at once. */
  #retry(error: RoomkeeperError, backoffMs = Math.random() * Math.min(RETRY_MS_MIN * 2 ** this.#failures++, RETRY_MS_MAX)): void {
    const delay = atLeast(error.retryAfterMs ?? 0) + backoffMs;
    if (this.#isSignedOut) {
      // The refusal may end, for example when the node gets a new key or the backend's clock is corrected.
      this.#retryTimer = background(() => this.#open(), RETRY_MS_MAX / 4 + delay);
      return;
    }
    const status = this.platform.isOffline() ? "offline" : "waiting";
    this.#show({ status, error, retryAt: Date.now() + delay });
    this.#retryTimer = later(() => this.#open(), delay);
  }

  /** Closes the socket and rejects its pending commands. */
  #drop(why: string): void {
    const link = this.#link;
    this.#link = undefined;
    this.#budget.reset();
    if (!link) return;
    link.watchdog.stop();
    if (link.isSilent) link.socket.abort();
    else link.socket.close();
    for (const { reject } of link.waiting.values()) reject(offline(why));
    if (link.greetedAt !== undefined) this.host.offline();
  }

  #scheduleBeat([min, max]: [number, number]): void {
    const wait = min + Math.random() * (max - min) * 0.8;
    clearTimeout(this.#beatTimer);
    this.#beatTimer = later(() => {
      const link = this.#link;
      // A reconnect would reject the pending commands.
      if (this.transports.canUpgrade && link?.waiting.size === 0) return this.#reconnect();
      if (link && link.socket.transport !== this.main?.state.getSnapshot().transport) this.transports.probeIfDue(link.endpoint);
      if (link && this.#addresses.shouldLearnAgain) void this.#addresses.learn(link.endpoint.url, this.credentials?.token);
      this.#beat();
      this.#scheduleBeat([min, max]);
    }, wait);
  }

  /** Sends a heartbeat. The connection is lost unless a reply arrives in time. */
  #beat(withinMs = this.#silenceLimit.ms): void {
    const link = this.#link;
    if (!link) return;
    const sentAt = performance.now();
    const adapt = () => this.#silenceLimit.measured(performance.now() - sentAt);
    link.watchdog.expectReply(withinMs);
    const rooms = this.host.beat();
    const news = Object.entries(rooms).filter(([room, seen]) => JSON.stringify(seen) !== JSON.stringify(link.seen[room]));
    // The node repeats the last report of each room that is left out.
    link.seen = rooms;
    this.#send(link, "heartbeat", { rooms: Object.fromEntries(news) }, adapt).catch(() => {
      // A rate was exceeded, or a room was deleted, which the push `deleted` reports. Any reply shows that the node is alive.
      link.seen = {};
    });
  }

  #renewBefore(expires: number | undefined): void {
    if (expires === undefined || !this.options.token) return;
    const left = expires - this.now();
    const wait = left - Math.min(left * 0.2, 30_000);
    this.#tokenTimer = later(() => void this.#renew(expires), wait);
  }

  async #renew(expires: number): Promise<void> {
    const link = this.#link!;
    // In case this attempt fails or hangs. When the token expires, the server closes the connection, and the next attempt reports the error.
    this.#tokenTimer = later(() => void this.#renew(expires), Math.max((expires - this.now()) / 2, RENEW_MS_MIN));
    const reconnect = () => this.#lose(link, BROKEN, "another user has signed in");
    try {
      const token = parseToken(await this.options.token!());
      if (link !== this.#link || typeof token !== "string") return;
      // A socket that has not been used yet would change its user, and send this user's messages in the other's name.
      if (typeof link.token !== "string" || claimOf(token)?.login !== claimOf(link.token)?.login) return reconnect();
      const fields = { token, ...CLIENT };
      const hello = await this.#send(link, "hello", { ...fields, background: this.isInBackground });
      link.endpoint = { ...link.endpoint, hello: JSON.stringify({ id: 1, hello: fields }) };
      if (link !== this.#link) return;
      if (hello.user !== this.#snapshot.user) return reconnect();
      link.renewed = token;
      // The callback returned a token from its cache.
      if (hello.expires === expires) return;
      clearTimeout(this.#tokenTimer);
      this.#renewBefore(hello.expires);
      this.host.renewed();
    } catch (error) {
      if (link === this.#link && error instanceof RoomkeeperError && error.code === "client_token" && !error.retry) this.signOut(error);
    }
  }

  #show(next: ConnectionSnapshot): void {
    const { user, node, status } = this.#snapshot;
    const { failure } = this;
    this.#snapshot = { ...(user !== undefined && { user }), ...(node !== undefined && { node }), ...next };
    if (this.isOnline) this.#callsWaitUntil = 0;
    if (!this.#isStarting) for (const resume of this.#earlyCalls) resume();
    this.state.changed();
    const { error, url } = next;
    if (next.status !== status || error) this.log({ level: this.failure ? "error" : error ? "warn" : "info", message: `the connection is ${next.status}`, url, error });
    if (failure !== this.failure || this.isClosed) this.host.failed();
  }

  #stopTimers(): void {
    clearTimeout(this.#retryTimer);
    clearTimeout(this.#beatTimer);
    clearTimeout(this.#tokenTimer);
  }
}

/** Callbacks can throw anything, including objects that cannot be converted to a string. */
function describe(error: unknown): string {
  try {
    return String(error);
  } catch {
    return "an unknown error";
  }
}

function offline(message: string): RoomkeeperError {
  return new RoomkeeperError("client_offline", message, true);
}

/** For calls after `close`. */
export function closed(): RoomkeeperError {
  return new RoomkeeperError("client_closed", "the client is closed: create a new one", false);
}
