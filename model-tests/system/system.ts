/** The real counterpart of the model: a node, the users' devices, two backends, and an operator who uses HTTP and the command line. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { sign } from "../../clients/typescript/test/support/tokens.js";
import type { User } from "../model.js";
import { type Text, textsIn } from "../text.js";
import { Device } from "./device.js";
import { Node } from "./node.js";
import { type Item, Receiver } from "./receiver.js";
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

/** Users have `create`, so only the product keeps a recovery from creating a room. */
const USER_ACTIONS = ["create", "publish", "subscribe", "history", "presence"];
const PLACE = "place";

export interface SystemOptions {
  hasApp: boolean;
  /** The first of three free ports. */
  port: number;
  /** How long `until` waits. */
  timeoutMs: number;
}

export class System {
  readonly hasApp: boolean;
  readonly room: string;
  readonly node: Node;
  readonly receiver = new Receiver();
  readonly devices: Record<User, Device>;
  worker: Worker | undefined;
  /** The users whose next token has `manage`. */
  readonly exempt = new Set<User>();
  /** The id of each message that `history` has returned. */
  readonly ids = new Map<Text, string>();
  readonly #folder = mkdtempSync(join(tmpdir(), "roomkeeper-model-"));
  readonly #backupIds: string[] = [];
  readonly #timeoutMs: number;

  constructor({ hasApp, port, timeoutMs }: SystemOptions) {
    this.hasApp = hasApp;
    this.room = hasApp ? "pad:team" : "team";
    this.node = new Node(this.#folder, port);
    this.#timeoutMs = timeoutMs;
    const device = (user: User): Device =>
      new Device({ folder: join(this.#folder, user), url: this.node.url, room: this.room, hasApp, token: () => this.#token(user) });
    this.devices = { ann: device("ann"), bob: device("bob"), eve: device("eve") };
  }

  /** Starts an empty cluster, with the app and the webhook. */
  async startCluster(): Promise<void> {
    await this.node.start();
    if (this.hasApp) await this.admin("PUT", "/v1/apps/pad", { entry: "pad.ts", files: { "pad.ts": APP } });
    await this.admin("PUT", "/v1/webhooks/model", { rooms: [this.room], url: this.receiver.url, secret: `whsec_${"A".repeat(32)}` });
  }

  async startWorker(): Promise<void> {
    await this.worker?.client.close();
    this.worker = new Worker(this.node.url, this.room, () => this.#token("operator"));
    // The model expects it to follow this room, and not a later one.
    await this.until(() => assert(this.worker?.hasJoined, "the consumer does not join"));
  }

  async stop(): Promise<void> {
    await this.node.kill();
    await this.worker?.client.close();
    for (const device of Object.values(this.devices)) await device.client.close();
    this.receiver.stop();
    rmSync(this.#folder, { recursive: true });
  }

  /** Repeats `check` until it passes. After the timeout, throws its last error. */
  async until(check: () => unknown): Promise<void> {
    const deadline = Date.now() + this.#timeoutMs;
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, 100)) {
      const isLastAttempt = Date.now() > deadline;
      try {
        await check();
        return;
      } catch (error) {
        if (isLastAttempt) throw error;
      }
      await sleep(pauseMs);
    }
  }

  /** Reads a path of the client port. The reply may be an error. */
  async read<Body>(reader: User | "operator", path: string): Promise<{ status: number; texts: Text[]; body: Body }> {
    const reply = await fetch(this.node.url + path, { headers: { authorization: `Bearer ${this.#token(reader)}` } });
    const body = (await reply.json()) as Body;
    return { status: reply.status, texts: textsIn(body), body };
  }

  /** Moves a user's read position, as another device would. */
  async markRead(user: User, offset: number): Promise<void> {
    await this.request("POST", "/cursors", { user, consumer: "read", offset });
  }

  /** The operator's request to a path below the room. */
  request<Reply>(method: string, path: string, body?: object): Promise<Reply> {
    return this.#operate(method, `${this.node.url}/v1/rooms/${this.room}${path}`, body);
  }

  admin<Reply>(method: string, path: string, body?: object): Promise<Reply> {
    return this.#operate(method, this.node.adminUrl + path, body);
  }

  async publish(data: object): Promise<void> {
    await this.request("POST", "/messages", { messages: [{ id: crypto.randomUUID(), data }] });
  }

  async history(): Promise<Item[]> {
    const { items } = await this.request<{ items: Item[] }>("GET", "/messages?limit=1000");
    for (const item of items) for (const text of textsIn(item)) this.ids.set(text, item.id);
    return items;
  }

  async backUp(): Promise<void> {
    await this.#command("backup", "create", PLACE);
    this.#backupIds.push(readdirSync(join(this.#folder, PLACE, "backups")).find((id) => !this.#backupIds.includes(id))!);
  }

  async restoreCluster(backup: number): Promise<void> {
    await this.node.wipe();
    await this.node.start("--bootstrap", "--restore", PLACE, "--backup", this.#backupIds[backup]!);
  }

  restoreRoom(backup: number, ...flags: string[]): Promise<void> {
    return this.#command("backup", "restore", PLACE, "--backup", this.#backupIds[backup]!, "--room", this.room, "--replace", ...flags);
  }

  exportRoom(backup: number): Promise<void> {
    return this.#command("room", "export", this.room, `${backup}.jsonl`);
  }

  importRoom(backup: number): Promise<void> {
    return this.#command("room", "import", this.room, `${backup}.jsonl`, "--replace");
  }

  #command(...args: string[]): Promise<void> {
    return this.node.command(this.#token("operator"), ...args);
  }

  async #operate<Reply>(method: string, url: string, body?: object): Promise<Reply> {
    const headers = { authorization: `Bearer ${this.#token("operator")}`, "content-type": "application/json", "roomkeeper-admin": "1" };
    const reply = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null });
    const text = await reply.text();
    assert(reply.ok, `${method} ${new URL(url).pathname} is refused: ${text}`);
    return JSON.parse(text || "{}");
  }

  #token(sub: User | "operator"): string {
    const claims = (...actions: string[]): object => ({
      sub,
      iat: Math.floor(Date.now() / 1000),
      scopes: [{ rooms: "*", actions: [...USER_ACTIONS, ...actions] }],
    });
    if (sub === "operator") return sign({ ...claims("manage", "delete"), cluster_role: "admin" });
    return sign(this.exempt.has(sub) ? claims("manage") : claims());
  }
}
