/** Runs clients/scenarios.json, which other SDKs run too. */
import { mkdtempSync, rmSync } from "node:fs";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { WebSocket } from "ws";
import { createClient } from "../src/index.js";
import type { Client, ConnectionSnapshot, Room, RoomSnapshot, Transport } from "../src/index.js";
import { fileStorage } from "../src/node.js";
import { asOther, Channel } from "./support/channel.js";
import { newRoom, until } from "./support/data.js";
import { Network } from "./support/network.js";
import type { Weather } from "./support/network.js";
import { allReady, deploy, killOwner, logOf, url } from "./support/nodes.js";

type Word = "drained" | "restart" | "discard" | "retry" | "rejoin" | "kill_owner" | "delete_room" | "backup" | "restore" | "grant" | "revoke";
type Step =
  | Word
  | {
      send?: (string | number)[];
      group?: string[];
      large?: number;
      large_group?: number;
      count?: number;
      count_from?: number;
      other?: string[];
      connection?: "online" | "offline";
      network?: Weather;
      until?: ConnectionSnapshot["status"];
      room?: RoomSnapshot["status"];
      stored?: unknown[];
      stored_at_least?: number;
      shown?: unknown[];
      view?: unknown;
      lost?: number;
      post?: string[];
      edit?: [string, string];
      redact?: string;
      window?: string[];
      inbox?: unknown[];
    };

interface Scenario {
  name: string;
  fault: string;
  /** Of examples/apps, for the room. Its view `result` is watched. */
  app?: string;
  steps: Step[];
  /** What the room has in the end; a number stands for all numbers below it. */
  log: unknown[] | number;
  /** What the client shows of it, if that is something else. */
  shown?: unknown[];
  unsent?: { state: string; code: string }[];
  /** States of the connection that are seen in this order, others between them. */
  events?: string[];
}

const { scenarios } = JSON.parse(readFileSync(new URL("../../scenarios.json", import.meta.url), "utf8")) as { scenarios: Scenario[] };

const transports: Transport[] = process.env["TEST_TIER"] === "all" ? ["websocket", "sse", "poll"] : ["websocket"];

describe.each(transports)("scenarios over %s", (transport) => {
  for (const scenario of scenarios) {
    // Each has a room of its own, and nodes that die disturb the others.
    const run = scenario.steps.includes("kill_owner") ? it : it.concurrent;
    run(`${scenario.name} (${scenario.fault})`, async () => {
      const player = await Player.start(transport, scenario.app);
      try {
        for (const step of scenario.steps) await player.step(step);
        await player.end(scenario);
      } finally {
        await player.stop();
      }
    });
  }
});

/** A client whose network and process can fail, and another one that is always well. */
class Player {
  readonly #folder = mkdtempSync(join(tmpdir(), "roomkeeper-client-"));
  readonly #events: string[] = [];
  readonly #other: Client;
  readonly #channel: Channel;
  /** The exports of the last `backup`, by room. */
  readonly #backup = new Map<string, string>();
  #window: (() => unknown[]) | undefined;
  #inbox: (() => unknown) | undefined;
  #client!: Client;
  #room!: Room;

  private constructor(
    private readonly transport: Transport,
    private readonly name: string,
    private readonly watches: boolean,
    private readonly network: Network,
    private readonly address: string,
  ) {
    this.#other = createClient({ url: [url(2), url(3), url(1)], user: "other", WebSocket });
    this.#channel = new Channel(this.#other);
    this.#begin();
  }

  static async start(transport: Transport, app?: string): Promise<Player> {
    if (app) await deploy(app);
    const network = new Network(url(1));
    const name = `${app ? `${app}:` : ""}${newRoom()}`;
    return new Player(transport, name, app !== undefined, network, await network.open());
  }

  #begin(): void {
    this.#client = createClient({ url: this.address, user: "ann", WebSocket, transports: [this.transport], storage: fileStorage(this.#folder) });
    this.#window = undefined;
    this.#inbox = undefined;
    const { connection } = this.#client;
    connection.subscribe(() => this.#events.push(connection.getSnapshot().status));
    this.#room = this.#client.room(this.name);
    this.#room.subscribe(() => {});
    if (this.watches) this.#room.watch("result").subscribe(() => {});
  }

  async step(step: Step): Promise<void> {
    if (typeof step === "string") return this.#do(step);
    const { send = [], group, large, large_group, count, count_from = 0, other, connection, network } = step;
    for (const data of send) this.#room.send(data);
    if (group) this.#room.sendAll(group);
    if (large !== undefined) this.#room.send("x".repeat(large));
    if (large_group !== undefined) this.#room.sendAll(["small", "x".repeat(large_group)]);
    for (let n = 0; n < (count ?? 0); n++) this.#room.send(count_from + n);
    if (other) {
      for (const data of other) this.#other.room(this.name).send(data);
      await this.#other.outbox.drained();
    }
    if (connection === "offline") this.#client.disconnect();
    if (connection === "online") this.#client.connect();
    if (network) this.network.set(network);
    if (step.until) await until(this.#client, step.until);
    if (step.room) await this.#until(() => expect(this.#room.getSnapshot().status).toBe(step.room));
    if (step.stored) await this.#until(async () => expect(await logOf(this.name)).toEqual(step.stored));
    if (step.stored_at_least) await this.#until(async () => expect((await logOf(this.name)).length).toBeGreaterThanOrEqual(step.stored_at_least!));
    if (step.view) await this.#until(() => expect(this.#room.watch("result").getSnapshot()).toEqual({ status: "live", value: step.view }));
    if (step.shown) await this.#until(() => expect(this.#shown()).toEqual(step.shown));
    if (step.lost !== undefined) await this.#until(() => expect(this.#room.getSnapshot().restored?.lost.length).toBe(step.lost));
    if (step.post) await this.#channel.post(step.post);
    if (step.edit) await this.#channel.edit(...step.edit);
    if (step.redact) await this.#channel.redact(step.redact);
    if (step.window) {
      this.#window ??= this.#channel.openWindow(this.#client);
      await this.#until(() => expect(this.#window?.()).toEqual(step.window));
    }
    if (step.inbox) {
      this.#inbox ??= this.#channel.openInbox(this.#client);
      await this.#until(() => expect(this.#inbox?.()).toEqual(step.inbox));
    }
  }

  async #do(word: Word): Promise<void> {
    const [unsent] = this.#client.outbox.getSnapshot().messages;
    switch (word) {
      case "drained":
        return this.#client.outbox.drained();
      case "restart":
        await this.#client.close();
        return this.#begin();
      case "discard":
        expect(await this.#client.outbox.discard(unsent!.id)).toBe(true);
        return;
      case "retry":
        return this.#client.outbox.retry(unsent!.id);
      case "rejoin":
        return this.#room.rejoin();
      case "kill_owner":
        return killOwner(this.name);
      case "delete_room":
        await until(this.#other, "online");
        return this.#other.deleteRoom(this.name);
      case "backup":
        for (const room of this.#channel.exists ? [this.#channel.name, this.name] : [this.name]) this.#backup.set(room, await asOther(room, "export"));
        return;
      case "restore":
        for (const [room, body] of this.#backup) await asOther(room, "import?replace=true", body);
        return;
      case "grant":
        await until(this.#other, "online");
        return this.#channel.grant();
      case "revoke":
        return this.#channel.revoke();
    }
  }

  /** Everything is as expected, and stays so. */
  async end({ log, shown, unsent = [], events = [] }: Scenario): Promise<void> {
    const expected = typeof log === "number" ? Array.from({ length: log }, (_, n) => n) : log;
    await this.#client.outbox.drained();
    expect(await logOf(this.name)).toEqual(expected);
    await this.#until(() => expect(this.#shown()).toEqual((shown ?? expected).slice(-this.#shown().length || undefined)));
    const left = this.#client.outbox.getSnapshot();
    expect(left.messages.map(({ state, error }) => ({ state, code: error?.code }))).toEqual(unsent);
    await this.#until(() => expect(this.#client.outbox.getSnapshot().durable).toBe(true));
    let at = 0;
    for (const event of this.#events) if (event === events[at]) at++;
    expect(events.slice(at), `missing among ${this.#events.join(", ")}`).toEqual([]);
  }

  /** Stored messages behind the last gap: there is one if the room went on by more than 1,000 messages while the connection was broken. */
  #shown(): unknown[] {
    const { items } = this.#room.getSnapshot();
    const newest = items.slice(items.findLastIndex((item) => item.kind === "gap") + 1);
    return newest.flatMap((item) => (item.kind === "message" && item.state === "stored" ? [item.data] : []));
  }

  async #until(holds: () => unknown): Promise<void> {
    const deadline = Date.now() + 60_000;
    for (;;) {
      try {
        await holds();
        return;
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  async stop(): Promise<void> {
    await Promise.all([this.#client.close(), this.#other.close()]);
    this.network.close();
    rmSync(this.#folder, { recursive: true, force: true });
    await allReady();
  }
}
