/**
 * The process of the observers: one client at each node, with an inbox and a few open rooms. They write to each other, and time each
 * message. observers.ts starts this script, and sends it commands.
 */
import { performance } from "node:perf_hooks";
import type { Client, Json, RoomWindow } from "@roomkeeper/client";
import { WebSocket } from "ws";
import type { Options } from "./options.js";
import { expectTemporary } from "./screen.js";
import { loadSdk } from "./user.js";
import { waitFor } from "./util.js";

/** Each list has one entry for each node. That node owns the rooms. */
export interface Plan {
  readonly sdk: Options["sdk"];
  readonly urls: readonly string[];
  readonly tokens: readonly string[];
  /** Every observer has these on the screen. */
  readonly open: readonly string[];
  /** These are only in the inboxes. */
  readonly listed: readonly string[];
}

/** `start` and `finish` get a reply. `probe` writes to the rooms of one node at once. */
export type Command = { readonly kind: "start" } | { readonly kind: "probe"; readonly node: number } | { readonly kind: "finish" };

/** One message on the screen of one other observer. */
export interface Delivery {
  readonly place: "window" | "inbox";
  readonly ms: number;
  /** The nodes that the sender and the reader were connected to at `start`. */
  readonly urls: readonly (string | undefined)[];
}

export interface Observation {
  readonly deliveries: readonly Delivery[];
  readonly busyPercent: number;
}

interface Sent {
  readonly room: string;
  readonly at: number;
  readonly senderUrl: string | undefined;
}

const OPEN_EVERY_MS = 50;
const LISTED_EVERY_MS = 250;

const plan: Plan = JSON.parse(process.argv[2]!);
const sdk = await loadSdk(plan.sdk, plan.urls[0]!);
const deliveries: Delivery[] = [];

class Observer {
  readonly client: Client;
  /** The messages that it has yet to see, by the number in their text. */
  readonly awaited = new Map<number, Sent>();
  startUrl: string | undefined;
  readonly #windows: readonly RoomWindow[];

  constructor(node: number) {
    const url = [...plan.urls.slice(node), ...plan.urls.slice(0, node)];
    this.client = sdk.createClient({ url, token: () => plan.tokens[node]!, storage: sdk.memoryStorage(), WebSocket, log: () => {} });
    this.client.grantedRooms.subscribe(() => this.#showInbox());
    this.#windows = plan.open.map((room) => this.client.room(room).window());
    for (const window of this.#windows) window.subscribe(() => queueMicrotask(() => this.#showWindow(window)));
  }

  get isLive(): boolean {
    return [this.client.grantedRooms, ...this.#windows].every((view) => view.getSnapshot().status === "live");
  }

  #showWindow(window: RoomWindow): void {
    const { messages, status, hasNewer, loadingNewer } = window.getSnapshot();
    for (const { data } of messages) this.#see(numberOf(data), "window");
    if (status === "live" && hasNewer && !loadingNewer) window.loadNewer().catch(expectTemporary);
  }

  /** An inbox may skip to a room's newest message. A listed room has one writer, so its numbers rise. */
  #showInbox(): void {
    for (const { name, last } of this.client.grantedRooms.getSnapshot().rooms) {
      if (last?.kind !== "message" || !plan.listed.includes(name)) continue;
      for (const [number, { room }] of this.awaited) if (room === name && number <= numberOf(last.data)) this.#see(number, "inbox");
    }
  }

  #see(number: number, place: Delivery["place"]): void {
    const sent = this.awaited.get(number);
    if (sent === undefined) return;
    this.awaited.delete(number);
    deliveries.push({ place, ms: performance.now() - sent.at, urls: [sent.senderUrl, this.startUrl] });
  }
}

function numberOf(data: Json | undefined): number {
  return Number((data as { text: string }).text);
}

const observers = plan.urls.map((_, node) => new Observer(node));
let written = 0;
let timers: NodeJS.Timeout[] = [];
let utilization = performance.eventLoopUtilization();

function write(sender: Observer, room: string): void {
  const number = ++written;
  const sent = { room, at: performance.now(), senderUrl: sender.startUrl };
  for (const reader of observers) if (reader !== sender) reader.awaited.set(number, sent);
  sender.client.room(room).send({ type: "say", text: String(number) });
}

/** Each round through the rooms starts one observer further, so that every observer writes to every room. */
function writeToOpen(turn: number): void {
  const round = Math.floor(turn / observers.length);
  write(observers[(turn + round) % observers.length]!, plan.open[turn % observers.length]!);
}

function writeToListed(turn: number): void {
  write(observers[(turn + 1) % observers.length]!, plan.listed[turn % observers.length]!);
}

function repeat(everyMs: number, action: (turn: number) => void): NodeJS.Timeout {
  let turn = 0;
  return setInterval(() => action(turn++), everyMs);
}

async function start(): Promise<void> {
  await waitFor("the observers to be live", () => observers.every((observer) => observer.isLive));
  for (const observer of observers) observer.startUrl = observer.client.connection.getSnapshot().url;
  utilization = performance.eventLoopUtilization();
  timers = [repeat(OPEN_EVERY_MS, writeToOpen), repeat(LISTED_EVERY_MS, writeToListed)];
}

async function finish(): Promise<Observation> {
  for (const timer of timers) clearInterval(timer);
  const busyPercent = 100 * performance.eventLoopUtilization(utilization).utilization;
  await waitFor("every message to reach every observer", () => observers.every((observer) => observer.awaited.size === 0));
  return { deliveries: deliveries.splice(0), busyPercent };
}

process.on("message", async (command: Command) => {
  switch (command.kind) {
    case "start":
      await start();
      process.send!("started");
      break;
    case "probe":
      for (const observer of observers) write(observer, plan.open[command.node]!);
      writeToListed(command.node);
      break;
    case "finish":
      process.send!(await finish());
      break;
  }
});
process.on("disconnect", () => process.exit());
