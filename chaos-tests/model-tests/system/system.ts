/** The real counterpart of the model: a cluster, the users' devices, some backends, and an operator who uses HTTP and the command line. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { tracesIn } from "../attachments.js";
import { type Place, USERS, type User } from "../state.js";
import { type Text, textsIn } from "../text.js";
import { Cluster } from "./cluster.js";
import { Device } from "./device.js";
import { type Exchange, FileClient } from "./files.js";
import { Follower } from "./follower.js";
import { Moderator } from "./moderator.js";
import { DELAY_MS, Notifier } from "./notifier.js";
import { PAIR_HASH, People } from "./people.js";
import { type Item, Receiver } from "./receiver.js";
import { ALL_ACTIONS, API_KEY, BACKEND, type Credential, READER_ACTIONS, tokenOf, USER_ACTIONS } from "./tokens.js";
import type { TransportName } from "./transports.js";
import { Worker } from "./worker.js";

const APP = `
import { app, table, tell } from "roomkeeper:app";
const rows = table("rows");
const reverse = (text) => [...text].reverse().join("");
export default app({
  on: {
    say() {},
    pin({ reversed }) { rows.set("pinned", reverse(reversed)); },
    remind({ reversed, ms }, { room }) { tell(room, { type: "due", text: reverse(reversed) }, ms); },
  },
  told: { due() {}, erased() {} },
  edit() {},
  redact() {},
  views: { pinned: () => rows.get("pinned") ?? null },
});`;

const OPERATOR: Credential = { ...BACKEND, role: "admin" };
const PLACE = "place";
const WEBHOOK_SECRET = `whsec_${"A".repeat(32)}`;
const PAGE_MAX = 1_000;
/** Longer than the nodes' `command_timeout`. */
const REQUEST_MS_MAX = 60_000;

export interface SystemOptions {
  hasApp: boolean;
  nodes: 1 | 3;
  /** Whether the cluster has a notifying webhook, and devices show receipts. */
  isConversation: boolean;
  /** Whether each step is followed by a fresh reader on every transport, or only on some. */
  isThorough: boolean;
  /** The first of thirty free ports. */
  port: number;
  /** How long `until` waits. */
  timeoutMs: number;
}

/** A user stands for the token of that user's device. */
type Sender = User | "operator" | Credential;

interface RawRequest extends Pick<RequestInit, "method" | "body"> {
  headers?: Record<string, string>;
}

export interface Reply<Body> {
  status: number;
  /** The error's code. */
  error: string | undefined;
  texts: Text[];
  body: Body;
}

export class System {
  readonly hasApp: boolean;
  readonly isConversation: boolean;
  readonly isThorough: boolean;
  /** The name of Ann's and Bob's direct conversation, whatever kind of room has it. */
  readonly room: string;
  readonly cluster: Cluster;
  readonly receiver = new Receiver();
  readonly notifier = new Notifier();
  readonly moderator = new Moderator();
  readonly files: FileClient = new FileClient(this);
  readonly people: People = new People(this);
  readonly devices: Record<User, Device>;
  /** Each user's latest follower, which may have ended. */
  readonly followers = new Map<User, Follower>();
  worker: Worker | undefined;
  /** The number of the current step. */
  step = 0;
  /** The users whose next token has `manage`. */
  readonly exempt = new Set<User>();
  /** The id and the offset of each text that `history` has returned, and the id of its last result's newest item of each `kind`. */
  readonly ids = new Map<Text, string>();
  readonly offsets = new Map<Text, number>();
  readonly newestIds = new Map<string | undefined, string>();
  /** The room's life and the ends of its log, as `locate` found them. They tell a reader where to stop. */
  life: string | undefined;
  first = 1;
  head = 1;
  /** The `jti` of each user's new tokens, and that of the last token which the user's device has asked for. */
  readonly #tokenIds = new Map<User, string>(USERS.map((user) => [user, crypto.randomUUID()]));
  readonly #deviceTokenIds = new Map<User, string | undefined>();
  readonly #folder = mkdtempSync(join(tmpdir(), "roomkeeper-model-"));
  readonly #backupIds: string[] = [];
  readonly #timeoutMs: number;

  constructor({ hasApp, nodes, isConversation, isThorough, port, timeoutMs }: SystemOptions) {
    this.hasApp = hasApp;
    this.isConversation = isConversation;
    this.isThorough = isThorough;
    this.room = (hasApp ? "pad:" : "team:") + PAIR_HASH;
    this.cluster = new Cluster(this.#folder, port, nodes);
    this.#timeoutMs = timeoutMs;
    const device = (user: User): Device => {
      const token = () => {
        this.#deviceTokenIds.set(user, this.#tokenIds.get(user));
        return this.#token(user);
      };
      return new Device({
        folder: join(this.#folder, user),
        url: this.cluster.urlsFrom(USERS.indexOf(user)),
        room: this.room,
        hasApp,
        isConversation,
        isReleased: user === "eve",
        token,
      });
    };
    this.devices = { ann: device("ann"), bob: device("bob"), eve: device("eve") };
  }

  async startBackends(): Promise<void> {
    for (const backend of [this.receiver, this.notifier, this.moderator]) await backend.start();
  }

  /** Starts an empty cluster, with the app and the webhooks. */
  async startCluster(): Promise<void> {
    await this.cluster.start();
    // The model begins with final deletions, and `keepDeleted` changes that.
    await this.admin("PUT", "/v1/deleted-rooms", { keeping: false });
    await this.people.storeSecret();
    if (this.hasApp) await this.admin("PUT", "/v1/apps/pad", { entry: "pad.ts", files: { "pad.ts": APP } });
    await this.admin("PUT", "/v1/webhooks/model", { rooms: [this.room], url: this.receiver.url, secret: WEBHOOK_SECRET });
    if (!this.isConversation) return;
    const notifying = { rooms: [this.room], url: this.notifier.url, secret: WEBHOOK_SECRET, notify: { delay_ms: DELAY_MS } };
    await this.admin("PUT", "/v1/webhooks/push", notifying);
  }

  async startWorker(): Promise<void> {
    await this.worker?.client.close();
    this.worker = new Worker(this.cluster.urlsFrom(this.step), this.room, () => this.#token("operator"));
    // The model expects it to follow this room, and not a later one.
    await this.until(() => assert(this.worker?.hasJoined, "the consumer does not join"));
  }

  follow(user: User, transport: TransportName, changes: Partial<Credential> = {}): Follower {
    const credential = { user, id: this.#tokenIds.get(user)!, rooms: this.room, actions: READER_ACTIONS, ...changes };
    const follower = new Follower(transport, { url: this.cluster.next().url, room: this.room, credential, from: "beginning" });
    this.followers.get(user)?.reader.close();
    this.followers.set(user, follower);
    return follower;
  }

  async stop(): Promise<void> {
    await this.cluster.kill();
    for (const { reader } of this.followers.values()) reader.close();
    await this.worker?.client.close();
    for (const device of Object.values(this.devices)) await device.client.close();
    for (const backend of [this.receiver, this.notifier, this.moderator]) backend.stop();
    await this.cluster.clock.reset();
    rmSync(this.#folder, { recursive: true });
  }

  /** Repeats `check` until it passes. After the timeout, throws its last error. `prepare` precedes each attempt, and must not fail. */
  async until<Result>(check: () => Result | Promise<Result>, prepare?: () => Promise<void>): Promise<Result> {
    const deadline = Date.now() + this.#timeoutMs;
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, 100)) {
      const isLastAttempt = Date.now() > deadline;
      await prepare?.();
      try {
        return await check();
      } catch (error) {
        if (isLastAttempt) throw error;
      }
      await sleep(pauseMs);
    }
  }

  /** Waits until no erasure or restore has anything left to append. */
  async untilQuiet(): Promise<void> {
    await this.until(async () => {
      const erasures = await this.admin("GET", "/v1/erasures");
      assert(!JSON.stringify(erasures).includes('"finished":null'), "an erasure is stuck");
      if (!this.hasApp) return;
      const { timers = [] } = await this.request<{ timers?: { at: number }[] }>("GET", "/rows");
      const overdue = timers.filter(({ at }) => at <= Date.now());
      assert(overdue.length === 0, `an app misses an event: ${JSON.stringify(overdue)}`);
    });
  }

  /** Waits until the user's device has the whole log, including the items without a text. */
  async untilCaughtUp(user: User): Promise<void> {
    await this.until(() => assert(this.devices[user].next >= this.head, `a device lags: ${user} is at ${this.devices[user].next}`));
  }

  /** Changes whenever the shard's owner may have lost its memory. */
  async reign(): Promise<string> {
    const { shards } = await this.admin<{ shards: { epoch: number }[] }>("GET", "/v1/cluster");
    return `${this.cluster.restarts}/${shards[0]!.epoch}`;
  }

  /** A request to a path of the client port. The reply may be an error, as for `read`, `post` and `send`. */
  call<Body>(sender: Sender, method: string, path: string, body?: object): Promise<Reply<Body>> {
    return this.#fetch(sender, method, this.cluster.next().url + path, body);
  }

  read<Body>(reader: Sender, path: string): Promise<Reply<Body>> {
    return this.call(reader, "GET", path);
  }

  post<Body>(sender: Sender, path: string, body: object): Promise<Reply<Body>> {
    return this.call(sender, "POST", path, body);
  }

  /** A request to a path below the room. */
  send<Body>(sender: Sender, method: string, path: string, body?: object): Promise<Reply<Body>> {
    return this.call(sender, method, `/v1/rooms/${this.room}${path}`, body);
  }

  /** Updates `life`, `first` and `head`. Returns the reply's status. */
  async locate(): Promise<number> {
    const { status, body } = await this.send<{ life?: string; first?: number; next?: number }>("operator", "GET", "");
    this.life = body.life;
    this.first = body.first ?? 1;
    this.head = body.next ?? 1;
    return status;
  }

  /** Reads the whole log. Its items are small, so only the last page is short. */
  async log<Row = Item>(reader: Sender): Promise<{ status: number; texts: Text[]; items: Row[] }> {
    const items: Row[] = [];
    for (let from = "beginning"; ;) {
      const { status, body } = await this.send<{ items?: Row[]; next: number }>(reader, "GET", `/messages?limit=${PAGE_MAX}&from=${from}`);
      items.push(...(body.items ?? []));
      if (body.items?.length !== PAGE_MAX) return { status, texts: textsIn(items), items };
      from = String(body.next);
    }
  }

  /** Moves a user's read position, as another device would. */
  async markRead(user: User, place: Place, offset: number): Promise<void> {
    accepted(await this.send(user, "POST", "/cursors", { consumer: this.#consumer(place), offset }), `a read mark of ${user}`);
  }

  /** The user must have access. Returns 0 if there is no such cursor. */
  async cursor(user: User, place: Place): Promise<number> {
    const reply = await this.send<{ committed: number }>(user, "GET", `/cursors/${this.#consumer(place)}`);
    return accepted(reply, `reading a cursor of ${user}`).committed;
  }

  #consumer(place: Place): string {
    return place === "room" ? "read" : `thread:${this.ids.get(place)}`;
  }

  /** The operator's request to a path of the client port. */
  async operate<Body>(method: string, path: string, body?: object): Promise<Body> {
    return accepted(await this.call<Body>("operator", method, path, body), `${method} ${path}`);
  }

  /** The operator's request to a path below the room. */
  request<Body>(method: string, path: string, body?: object): Promise<Body> {
    return this.operate(method, `/v1/rooms/${this.room}${path}`, body);
  }

  async admin<Body>(method: string, path: string, body?: object): Promise<Body> {
    return accepted(await this.#fetch<Body>("operator", method, this.cluster.next().adminUrl + path, body), `${method} ${path}`);
  }

  /** Publishes an event for the app, which no count may include. */
  async sendEvent(data: object): Promise<void> {
    await this.publishAll([{ data, unread: false }]);
  }

  /** Returns the first offset. A message gets an id unless it has one. */
  async publishAll(drafts: object[]): Promise<number> {
    const messages = drafts.map((draft) => ({ id: crypto.randomUUID(), ...draft }));
    return (await this.request<{ offsets: number[] }>("POST", "/messages", { messages })).offsets[0]!;
  }

  /** Publishes through Centrifuge's HTTP API. */
  async announce(data: object): Promise<void> {
    const body = JSON.stringify({ channel: this.room, data });
    const reply = await fetch(`${this.cluster.next().url}/api/publish`, { method: "POST", headers: { "x-api-key": API_KEY }, body });
    const text = await reply.text();
    assert(reply.ok && JSON.parse(text).result, `the API refuses a publish: ${text}`);
  }

  async history(): Promise<Item[]> {
    const { status, items } = await this.log("operator");
    assert(status === 200, `the log is not readable: its status is ${status}`);
    this.newestIds.clear();
    for (const item of items) {
      this.newestIds.set(item.kind, item.id);
      for (const text of textsIn(item)) {
        this.ids.set(text, item.id);
        this.offsets.set(text, item.offset);
      }
    }
    return items;
  }

  async revokeToken(id: string): Promise<void> {
    await this.admin("POST", "/v1/revocations", { subject: { id } });
  }

  /** The user's later tokens are valid. */
  async revokeTokensOf(user: User): Promise<void> {
    const id = this.#tokenIds.get(user)!;
    this.#tokenIds.set(user, crypto.randomUUID());
    await this.revokeToken(id);
  }

  /** Whether the user's device has asked for a token since `revokeTokensOf`. */
  hasNewToken(user: User): boolean {
    return this.#deviceTokenIds.get(user) === this.#tokenIds.get(user);
  }

  async backUp(): Promise<void> {
    await this.#command("backup", "create", PLACE);
    this.#backupIds.push(readdirSync(join(this.#folder, PLACE, "backups")).find((id) => !this.#backupIds.includes(id))!);
  }

  async restoreCluster(backup: number): Promise<void> {
    await this.cluster.wipe();
    await this.cluster.start("--bootstrap", "--restore", PLACE, "--backup", this.#backupIds[backup]!);
    await this.admin("POST", "/v1/outbound/resume");
  }

  restoreRoom(backup: number, ...flags: string[]): Promise<void> {
    return this.#command("backup", "restore", PLACE, "--backup", this.#backupIds[backup]!, "--room", this.room, "--replace", ...flags);
  }

  /** The lives of the deleted rooms that have the room's name, oldest first. */
  async deletedLives(): Promise<string[]> {
    type Listing = { rooms: { life: string; deleted: number }[]; errors: string[] };
    const { rooms } = await this.until(async () => {
      const listing = await this.admin<Listing>("GET", `/v1/deleted-rooms?prefix=${this.room}`);
      assert(listing.errors.length === 0, `deleted rooms cannot be listed: ${listing.errors}`);
      return listing;
    });
    return rooms.sort((one, other) => one.deleted - other.deleted).map(({ life }) => life);
  }

  undelete(life: string): Promise<void> {
    return this.#command("room", "undelete", this.room, "--life", life, "--admin", this.cluster.next().adminUrl);
  }

  exportRoom(backup: number): Promise<void> {
    return this.#command("room", "export", this.room, `${backup}.jsonl`);
  }

  importRoom(backup: number): Promise<void> {
    return this.#command("room", "import", this.room, `${backup}.jsonl`, "--replace");
  }

  /** Repeats a request that is `rate_limited`. With three nodes also one that is `unavailable`: an election may outlast `gateway.hold`. */
  async exchange(sender: Sender | undefined, url: string, request: RawRequest): Promise<Exchange> {
    const headers = { ...request.headers, ...(sender && { authorization: `Bearer ${this.#token(sender)}` }) };
    const deadline = Date.now() + this.#timeoutMs;
    for (; ; await sleep(100)) {
      const reply = await fetch(url, { ...request, headers, signal: AbortSignal.timeout(REQUEST_MS_MAX) }).catch((cause: unknown) => {
        throw new Error(`a request gets no reply: ${request.method ?? "GET"} ${url}, ${cause}`, { cause });
      });
      const bytes = Buffer.from(await reply.arrayBuffer());
      const isRepeated = reply.status === 429 || (reply.status === 503 && this.cluster.nodes.length > 1);
      if (isRepeated && Date.now() < deadline) continue;
      return { status: reply.status, headers: reply.headers, bytes };
    }
  }

  #command(...args: string[]): Promise<void> {
    return this.cluster.next().command(this.#token("operator"), ...args);
  }

  async #fetch<Body>(sender: Sender, method: string, url: string, json?: object): Promise<Reply<Body>> {
    const headers = { "content-type": "application/json", "roomkeeper-admin": "1" };
    const { status, bytes } = await this.exchange(sender, url, { method, headers, body: json ? JSON.stringify(json) : null });
    const body = JSON.parse(bytes.toString() || "{}");
    return { status, error: body.error?.code, texts: tracesIn(body), body };
  }

  #token(sender: Sender): string {
    if (sender === "operator") return tokenOf(OPERATOR);
    if (typeof sender === "object") return tokenOf(sender);
    const actions = this.exempt.has(sender) ? ALL_ACTIONS : USER_ACTIONS;
    return tokenOf({ user: sender, id: this.#tokenIds.get(sender)!, rooms: "*", actions });
  }
}

function accepted<Body>({ status, body }: Reply<Body>, request: string): Body {
  assert(status < 300, `${request} is refused: ${JSON.stringify(body)}`);
  return body;
}
