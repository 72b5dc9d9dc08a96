/** Runs clients/scenarios.json, which other SDKs run too. */
import { readFileSync } from "node:fs";
import { expect, it, vi } from "vitest";
import { WebSocket } from "ws";
import { type ConnectionSnapshot, createClient, type RoomSnapshot, type Transport } from "../../src/index.js";
import { newRoom, until } from "../support/data.js";
import { Network, type Weather } from "../support/network.js";
import { allReady, deploy, killOwner, logOf, url } from "../support/nodes.js";
import type { Remote } from "../support/site.js";
import { asOther, Channel } from "./channel.js";
import type { Subject, SubjectOptions } from "./subject.js";

type Word =
  "drained" | "restart" | "discard" | "retry" | "rejoin" | "kill_owner" | "delete_room" | "backup" | "restore" | "grant" | "revoke";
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

/** Where the tested client runs. */
export interface Device {
  /** Starts a client, with the storage of the previous one. */
  start(options: SubjectOptions): Promise<Subject | Remote<Subject>>;
  close(): Promise<void>;
}

export const TRANSPORTS: readonly Transport[] = ["websocket", "sse", "poll"];

const { scenarios } = JSON.parse(readFileSync(new URL("../../../scenarios.json", import.meta.url), "utf8")) as { scenarios: Scenario[] };

/** Declares a test for each scenario. */
export function testScenarios(transport: Transport, openDevice: () => Promise<Device>): void {
  for (const scenario of scenarios) {
    // Each has a room of its own, and nodes that die disturb the others.
    const run = scenario.steps.includes("kill_owner") ? it : it.concurrent;
    run(`${scenario.name} (${scenario.fault})`, async ({ onTestFinished }) => {
      const { app } = scenario;
      const room = `${app ? `${app}:` : ""}${newRoom()}`;
      if (app) await deploy(app);
      onTestFinished(allReady);
      const network = new Network(url(1));
      onTestFinished(() => network.close());
      const device = await openDevice();
      onTestFinished(() => device.close());
      const options = { url: await network.open(), transport, room, hasApp: app !== undefined };
      const start = () => device.start(options);
      const player = new Player(room, network, start, await start());
      onTestFinished(() => player.stop());
      for (const step of scenario.steps) await player.step(step);
      await player.end(scenario);
    });
  }
}

function eventually(read: () => unknown, expected: unknown): Promise<void> {
  return waitFor(async () => expect(await read()).toEqual(expected));
}

function waitFor(check: () => Promise<void>): Promise<void> {
  return vi.waitFor(check, { timeout: 60_000, interval: 50 });
}

/** A client whose network and process can fail, and another one that is always well. */
class Player {
  readonly #room: string;
  /** The connection states of the clients before the last `restart`. */
  readonly #events: string[] = [];
  readonly #other = createClient({ url: [url(2), url(3), url(1)], user: "other", WebSocket });
  readonly #channel = new Channel(this.#other);
  /** The exports of the last `backup`, by room. */
  readonly #backup = new Map<string, string>();

  constructor(
    room: string,
    private readonly network: Network,
    private readonly startSubject: () => Promise<Subject | Remote<Subject>>,
    private subject: Subject | Remote<Subject>,
  ) {
    this.#room = room;
  }

  async step(step: Step): Promise<void> {
    if (typeof step === "string") return this.#do(step);
    const { subject } = this;
    const { count_from = 0, stored_at_least } = step;
    if (step.send) await subject.send(step.send);
    if (step.group) await subject.sendAll(step.group);
    if (step.large) await subject.send(["x".repeat(step.large)]);
    if (step.large_group) await subject.sendAll(["small", "x".repeat(step.large_group)]);
    if (step.count) await subject.send(Array.from({ length: step.count }, (_, n) => count_from + n));
    if (step.other) {
      for (const data of step.other) this.#other.room(this.#room).send(data);
      await this.#other.outbox.drained();
    }
    if (step.connection === "offline") await subject.disconnect();
    if (step.connection === "online") await subject.connect();
    if (step.network) this.network.set(step.network);
    if (step.until) await subject.until(step.until);
    if (step.room) await eventually(() => subject.roomStatus(), step.room);
    if (step.stored) await eventually(() => logOf(this.#room), step.stored);
    if (stored_at_least) await waitFor(async () => expect((await logOf(this.#room)).length).toBeGreaterThanOrEqual(stored_at_least));
    if (step.view) await eventually(() => subject.view(), { status: "live", value: step.view });
    if (step.shown) await eventually(() => subject.shown(), step.shown);
    if (step.lost !== undefined) await eventually(() => subject.countLost(), step.lost);
    if (step.post) await this.#channel.post(step.post);
    if (step.edit) await this.#channel.edit(...step.edit);
    if (step.redact) await this.#channel.redact(step.redact);
    if (step.window) await eventually(() => subject.window(this.#channel.name), step.window);
    if (step.inbox) await eventually(() => subject.inbox(this.#channel.name), step.inbox);
  }

  async #do(word: Word): Promise<void> {
    switch (word) {
      case "drained":
        return this.subject.drained();
      case "restart":
        await this.subject.close();
        this.#events.push(...(await this.subject.events()));
        this.subject = await this.startSubject();
        return;
      case "discard":
        expect(await this.subject.discardFirst()).toBe(true);
        return;
      case "retry":
        return this.subject.retryFirst();
      case "rejoin":
        return this.subject.rejoin();
      case "kill_owner":
        return killOwner(this.#room);
      case "delete_room":
        await until(this.#other, "online");
        return this.#other.deleteRoom(this.#room);
      case "backup":
        for (const room of this.#channel.exists ? [this.#channel.name, this.#room] : [this.#room])
          this.#backup.set(room, await asOther(room, "export"));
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
    const { subject } = this;
    const expected = typeof log === "number" ? Array.from({ length: log }, (_, n) => n) : log;
    await subject.drained();
    expect(await logOf(this.#room)).toEqual(expected);
    await waitFor(async () => {
      const newest = await subject.shown();
      expect(newest).toEqual((shown ?? expected).slice(-newest.length));
    });
    expect(await subject.unsent()).toEqual(unsent);
    await eventually(() => subject.isDurable(), true);
    const seen = [...this.#events, ...(await subject.events())];
    let at = 0;
    for (const event of seen) if (event === events[at]) at++;
    expect(events.slice(at), `missing among ${seen.join(", ")}`).toEqual([]);
  }

  async stop(): Promise<void> {
    await Promise.all([this.subject.close(), this.#other.close()]);
  }
}
