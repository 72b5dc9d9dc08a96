/**
 * Three tabs send, edit, redact, discard, retry and reload, and may pause at every await. Nothing is lost, doubled, reordered, sent after a
 * successful discard, or left with old text. `SCHEDULE=<seed>` repeats one schedule, and `SCHEDULES=<count>` sets their number.
 */
import { afterEach, expect, it, vi } from "vitest";
import { type Client, createClient } from "../src/index.js";
import { FakeRoom, Refusal } from "./support/fake-room.js";
import { PREVIOUS_BUNDLE } from "./support/previous-release.js";
import { Actor, SimulatedBrowser } from "./support/simulated-browser.js";

const { SCHEDULE, SCHEDULES, TEST_SEED, TEST_TIER } = process.env;
/** For each device. */
const COUNT = Number(SCHEDULES ?? (TEST_TIER === "all" ? 1_000 : 10));
const SEEDS = SCHEDULE ? [Number(SCHEDULE)] : Array.from({ length: COUNT }, (_, at) => Number(TEST_SEED) + at);
const STEPS = 24;
const sdk = await import(PREVIOUS_BUNDLE);

type Action = "send" | "edit" | "redact" | "discard" | "retry" | "network" | "disk";
const ACTIONS: readonly Action[] = ["send", "send", "edit", "edit", "edit", "redact", "discard", "retry", "retry", "network", "disk"];

interface Device {
  readonly lacksLocks?: true;
  readonly hasOwnStorage?: true;
  readonly fillsUp?: true;
  readonly isLarge?: true;
  readonly reloads?: true;
  /** A fourth tab runs this release. The user does nothing in it. */
  readonly release?: typeof createClient;
}

interface Tab {
  actor: Actor;
  client: Client;
}

type Text = { readonly key: number; readonly version: number };

/** What the user has done to a message. */
interface Intent {
  readonly id: string;
  readonly writer: Client;
  /** Only one tab edits it, so that its last text is defined. */
  readonly editor: Tab;
  /** The server refuses its first id. */
  readonly needsRetry: boolean;
  version: number;
  isRedacted: boolean;
  isDiscarded: boolean;
  /** A page was left before its discard had a result. */
  mayBeDiscarded?: true;
}

const { random } = Math;
afterEach(() => {
  vi.unstubAllGlobals();
  Math.random = random;
});

const unsent = ({ client }: Tab) => client.outbox.getSnapshot().messages;

class Schedule {
  readonly #browser: SimulatedBrowser;
  readonly #server = new FakeRoom();
  readonly #tabs: Tab[] = [];
  /** By key. */
  readonly #intents: Intent[] = [];
  readonly #openDiscards = new Set<{ actor: Actor; intent: Intent }>();

  constructor(
    private readonly create: typeof createClient,
    private readonly device: Device,
    seed: number,
  ) {
    this.#browser = new SimulatedBrowser(seed, !device.lacksLocks);
    Math.random = this.#browser.random;
    this.#server.intercept = (_, { messages = [] }) => {
      if (this.#intents.some(({ id, needsRetry }) => needsRetry && messages.some((one) => one.id === id))) throw new Refusal("invalid");
    };
  }

  /** Returns the violations. */
  async run(): Promise<string[]> {
    const browser = this.#browser;
    for (let count = 0; count < (this.device.isLarge ? 100 : 0); count++) {
      const id = `0-${count}`;
      await browser.disk.write([[`o/${id}`, { id, room: "b", user: "bob", messages: [{ id, data: 0 }] }]]);
    }
    const { release } = this.device;
    const released = new Actor();
    if (release) {
      browser.schedule(released, 0, () => this.#open(released, release).connect());
      await browser.run(500);
      released.pausedUntil = browser.now + browser.pick([0, 3_000]);
    }
    for (const actor of [new Actor(), new Actor(), new Actor()]) {
      browser.schedule(actor, 0, () => this.#tabs.push({ actor, client: this.#open(actor) }));
    }
    await browser.run(500);
    browser.pauseRate = browser.pick([0.01, 0.03, 0.1]);
    for (let step = 0; step < STEPS; step++) {
      const tab = browser.pick(this.#tabs);
      // Backdated, like the code after `confirm`: it runs before the events that have arrived during the pause.
      browser.schedule(tab.actor, browser.pick([0, -60_000]), () => this.#act(tab));
      if (this.device.reloads && browser.random() < 0.3) browser.schedule(tab.actor, browser.pick([0, 0, 2, 10]), () => this.#leave(tab));
      if (release && browser.random() < 0.1) released.pausedUntil = browser.now + browser.pick([2_000, 12_000]);
      await browser.run(browser.pick([0, 0, 3, 10, 30, 100, 300, 3_000]));
    }
    browser.pauseRate = 0;
    const isPaused = (actor: Actor) => actor.pausedUntil > browser.now;
    do await browser.run(1_000);
    while (isPaused(released) || this.#tabs.some(({ actor }) => isPaused(actor)));
    for (let round = 0; round < 30 && (round < 2 || this.#isBusy()); round++) {
      for (const tab of this.#tabs) browser.schedule(tab.actor, 0, () => this.#heal(tab));
      await browser.run(2_000);
    }
    const violations = this.#intents.flatMap((intent, key) => this.#check(intent, key).map((fault) => `${fault}: message ${key}`));
    if (JSON.stringify(localStorage).includes("version")) violations.push("content left in localStorage");
    return this.#isBusy() ? ["stuck"] : violations;
  }

  #open(actor: Actor, create = this.create): Client {
    const browser = this.#browser;
    const client = create({
      url: "http://127.0.0.1:9",
      user: "ann",
      device: "laptop",
      connect: browser.random() < 0.5,
      storage: browser.storage(actor, !this.device.hasOwnStorage),
      WebSocket: browser.socket(actor, this.#server.WebSocket),
    });
    if (browser.random() < 0.5) client.room("a").subscribe(() => {});
    return client;
  }

  /** The page is replaced by a new one, or spends some time in the back/forward cache. */
  #leave(tab: Tab): void {
    const browser = this.#browser;
    const { actor } = tab;
    actor.window.dispatchEvent(new Event("pagehide"));
    if (browser.random() < 0.3) this.#act(tab);
    for (const open of this.#openDiscards) if (open.actor === actor) open.intent.mayBeDiscarded = true;
    if (browser.random() < 0.3) {
      actor.pausedUntil = browser.now + browser.pick([200, 12_000]);
      browser.schedule(actor, -120_000, () => actor.window.dispatchEvent(new Event("pageshow")));
      return;
    }
    browser.destroy(actor);
    const next = new Actor();
    next.isDiskFull = actor.isDiskFull;
    tab.actor = next;
    browser.schedule(next, -120_000, () => (tab.client = this.#open(next)));
  }

  #act(tab: Tab): void {
    const browser = this.#browser;
    const { client, actor } = tab;
    const room = client.room<Text>("a");
    const action = browser.pick(ACTIONS);
    const message = browser.pick(room.getSnapshot().messages.slice(-3));
    if (action === "network") browser.pick([client.connect, client.disconnect])();
    else if (action === "disk") actor.isDiskFull = !actor.isDiskFull && this.device.fillsUp === true;
    else if (action === "send" || !message) {
      this.#intents.push({
        id: room.send({ key: this.#intents.length, version: 0 }),
        writer: client,
        editor: browser.pick(this.#tabs),
        needsRetry: browser.random() < 0.25,
        version: 0,
        isRedacted: false,
        isDiscarded: false,
      });
    } else {
      const { key } = message.data;
      const intent = this.#intents[key]!;
      if (action === "edit" && intent.editor === tab) room.edit(message.id, { key, version: ++intent.version });
      if (action === "retry") client.outbox.retry(message.id);
      if (action === "discard") {
        const open = { actor, intent };
        this.#openDiscards.add(open);
        void client.outbox.discard(message.id).then((isDone) => {
          this.#openDiscards.delete(open);
          intent.isDiscarded ||= isDone;
        });
      }
      if (action === "redact") {
        room.redact(message.id);
        intent.isRedacted = true;
      }
    }
  }

  #heal(tab: Tab): void {
    tab.actor.isDiskFull = false;
    tab.client.connect();
    for (const { id, action } of unsent(tab)) if (!action) tab.client.outbox.retry(id);
  }

  #isBusy(): boolean {
    return this.#tabs.flatMap(unsent).some(({ action, state }) => !action || state !== "refused");
  }

  #check({ id, writer, needsRetry, version, isRedacted, isDiscarded, mayBeDiscarded }: Intent, key: number): string[] {
    const { items } = this.#server;
    const copies = items.filter(({ data }) => (data as Text | undefined)?.key === key);
    const [stored] = copies;
    if (copies.length > 1) return ["doubled"];
    if (isDiscarded) return stored || items.some((item) => item.id === id) ? ["sent after its discard"] : [];
    if (!stored) return isRedacted || mayBeDiscarded ? [] : ["lost"];
    // A tab that has missed both the refusal and the retry names an id that no longer exists. The user sees that the change has failed.
    if (needsRetry && this.#tabs.flatMap(unsent).some(({ ref }) => ref === id)) return [];
    if (isRedacted) return ["kept after its redaction"];
    const text = (items.findLast(({ ref }) => ref === stored.id)?.content ?? stored.data) as Text;
    if (text.version !== version) return ["old text"];
    const earlier = this.#intents.slice(0, key).filter((other) => other.writer === writer);
    const hasOvertaken = items.slice(stored.offset).some((item) => earlier.some((other) => other.id === item.id));
    return hasOvertaken && !needsRetry ? ["out of order"] : [];
  }
}

async function violations(create: typeof createClient, device: Device, seeds: readonly number[]): Promise<string[]> {
  const found: string[] = [];
  for (const seed of seeds) for (const fault of await new Schedule(create, device, seed).run()) found.push(`SCHEDULE=${seed} ${fault}`);
  return found;
}

it.each<[string, Device]>([
  ["IndexedDB and Web Locks", {}],
  ["no Web Locks", { lacksLocks: true }],
  ["a storage without transactions", { hasOwnStorage: true }],
  ["a disk that fills up", { fillsUp: true }],
  ["reloads and a large outbox", { reloads: true, isLarge: true }],
  ["reloads", { reloads: true }],
  ["reloads and a disk that fills up", { reloads: true, fillsUp: true }],
  // The release's bundle cannot use the simulated transactions, and tabs of one site never differ in that.
  ["a paused tab of the previous release", { release: sdk.createClient, hasOwnStorage: true }],
])("with %s, every schedule ends as the user intended", { timeout: 1_800_000 }, async (_, device) => {
  expect(await violations(createClient, device, SEEDS)).toEqual([]);
});

it("a message from the journal does not overtake an earlier one that a blocked disk shows late", async () => {
  expect(await violations(createClient, { reloads: true }, [730_789])).toEqual([]);
});

it("the schedules find an SDK that reports a discard without doing it", async () => {
  const create: typeof createClient = (options) => {
    const client = createClient(options);
    return { ...client, outbox: { ...client.outbox, discard: async () => true } };
  };
  const seeds = Array.from({ length: 30 }, (_, seed) => seed);
  expect(await violations(create, {}, seeds)).toContainEqual(expect.stringContaining("sent after its discard"));
});
