/** One user with the app open. It makes the SDK's calls that the team chat's page makes. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client, Room, RoomkeeperError, RoomWindow, Storage } from "@roomkeeper/client";
import { chatLine } from "./backend.js";
import { uncountedFetch } from "./cluster.js";
import type { Options } from "./options.js";
import { Wire } from "./wire.js";

export const GENERAL = "team:public.general";
/** The team chat repeats its typing signal this often. */
export const TYPING_MS = 2_000;
const PAGE = 100;
const RETRY_MS = 1_000;

export type Sdk = typeof import("@roomkeeper/client");

export async function loadSdk(source: Options["sdk"], nodeUrl: string): Promise<Sdk> {
  if (source === "repository") return import("@roomkeeper/client");
  const response = await uncountedFetch(`${nodeUrl}/sdk/v1/client.js`);
  if (!response.ok) throw new Error(`--sdk: the node answers ${response.status} for its SDK`);
  return import(`data:text/javascript,${encodeURIComponent(await response.text())}`);
}

/** What lasts from one opening of the app to the next. */
export interface Account {
  readonly name: string;
  readonly token: string;
  /** The first is tried first. */
  readonly urls: readonly string[];
  readonly storage: Storage;
  readonly roomCount: number;
  /** The room on the screen. */
  readonly open: string;
}

/** The screen showed a room's newest message, at this offset, for the first time. */
interface Sighting {
  readonly offset: number;
  readonly at: number;
}

export class User {
  readonly account: Account;
  readonly wire = new Wire();
  readonly #client: Client;
  readonly #room: Room;
  readonly #window: RoomWindow;
  /** By room, oldest first: in the window for the open room, and in the inbox for the others. */
  readonly #sightings = new Map<string, Sighting[]>();
  /** The state of the open room for which its members were last listed. */
  #listedFor = "";

  constructor(sdk: Sdk, account: Account) {
    const { name, token, urls, storage, open } = account;
    this.account = account;
    // Faults would fill the terminal with each client's warnings.
    const log = (): void => {};
    this.#client = sdk.createClient({ url: urls, profile: name, token: () => token, storage, WebSocket: this.wire.socketClass(), log });
    this.#client.grantedRooms.subscribe(() => this.#showInbox());
    this.#client.room(GENERAL).presence.subscribe(() => {});
    this.#client.room(GENERAL).enter();
    this.#room = this.#client.room(open);
    this.#room.subscribe(() => this.#showMembers());
    this.#room.onSignal(() => {});
    this.#window = this.#room.window({ unread: true, page: PAGE });
    // React also renders after the SDK's call has returned.
    this.#window.subscribe(() => queueMicrotask(() => this.#showWindow()));
  }

  /** The node that it is connected to. */
  get url(): string | undefined {
    return this.#client.connection.getSnapshot().url;
  }

  /** Whether the whole screen is up to date, as far as the SDK knows. */
  get isLive(): boolean {
    const inbox = this.#client.grantedRooms.getSnapshot();
    const isInboxWhole = inbox.rooms.length === this.account.roomCount && inbox.rooms.every((room) => room.last !== undefined);
    const window = this.#window.getSnapshot();
    return inbox.status === "live" && isInboxWhole && window.status === "live" && !window.hasNewer && !this.wire.isWaiting;
  }

  /** What {@link isLive} depends on, and the frames so far. */
  describe(): string {
    const { status: inbox, rooms } = this.#client.grantedRooms.getSnapshot();
    const { status: window, hasNewer } = this.#window.getSnapshot();
    const previews = rooms.filter((room) => room.last !== undefined).length;
    const { isWaiting, frames } = this.wire;
    const state = { inbox, rooms: rooms.length, previews, window, hasNewer, isWaiting, frames: Object.fromEntries(frames) };
    return `${this.account.name} has ${JSON.stringify(state)}`;
  }

  /** Types for {@link TYPING_MS}, and sends a message to the open room. Returns its id. */
  async say(): Promise<string> {
    this.#signal("typing");
    await sleep(TYPING_MS);
    this.#signal("typing");
    const id = this.#room.send(chatLine());
    this.#signal("idle");
    return id;
  }

  /** The offsets of the stored messages in the window, by id. */
  shownOffsets(): Map<string, number> {
    const { messages } = this.#window.getSnapshot();
    return new Map(messages.flatMap(({ id, offset }) => (offset === undefined ? [] : [[id, offset] as const])));
  }

  /** When the screen first showed this message or a later one of its room. */
  sawAt(room: string, offset: number): number | undefined {
    return this.#sightings.get(room)?.find((sighting) => sighting.offset >= offset)?.at;
  }

  /** Keeps only the newest sighting of each room. */
  forgetSightings(): void {
    for (const sightings of this.#sightings.values()) sightings.splice(0, sightings.length - 1);
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  #see(room: string, offset: number): void {
    const sightings = this.#sightings.get(room) ?? [];
    if (offset <= (sightings.at(-1)?.offset ?? 0)) return;
    sightings.push({ offset, at: performance.now() });
    this.#sightings.set(room, sightings);
  }

  #showInbox(): void {
    for (const { name, last } of this.#client.grantedRooms.getSnapshot().rooms) {
      if (name !== this.account.open && last?.kind === "message") this.#see(name, last.offset ?? 0);
    }
  }

  #showWindow(): void {
    const { status, messages, unread, read, hasNewer, loadingNewer } = this.#window.getSnapshot();
    const newest = messages.findLast((message) => message.offset !== undefined)?.offset ?? 0;
    this.#see(this.account.open, newest);
    if (status !== "live") return;
    if (unread > 0 && newest > read) this.#room.markReadUpTo(newest);
    if (hasNewer && !loadingNewer) this.#window.loadNewer().catch(expectTemporary);
  }

  /** Like the hook `useGrants`: lists the members whenever the room becomes live, or its grants change. */
  #showMembers(): void {
    const { status, accessChanges } = this.#room.getSnapshot();
    const state = `${status} ${accessChanges?.at(-1)?.offset}`;
    if (state === this.#listedFor) return;
    this.#listedFor = state;
    const list = (): void => {
      if (state !== this.#listedFor) return;
      this.#room.grants({ limit: PAGE }).catch((error: RoomkeeperError) => {
        expectTemporary(error);
        if (error.retry) setTimeout(list, error.retryAfterMs ?? RETRY_MS);
      });
    };
    if (status === "live") list();
  }

  #signal(state: "typing" | "idle"): void {
    this.#room.signal(state).catch(expectTemporary);
  }
}

/** A fault or a closed app may fail a call. Any other error ends the run. */
export function expectTemporary(error: RoomkeeperError): void {
  if (!error.retry && error.code !== "client_closed") throw error;
}
