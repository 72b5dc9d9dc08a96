/** The script of a tab: a chat with an inbox, and with a window and presence in each room. */
import { type Client, createClient, type LogEntry, type Transport, type WindowItem } from "../../src/index.js";
import { fileContent, type RoomView, type Shown, type Sighting, type View } from "./history.js";

/** How many of a window's newest messages the page reports: more than a round writes. */
const REPORTED_MAX = 150;

export interface ChatOptions {
  readonly page: string;
  readonly user: string;
  readonly token: string;
  readonly urls: readonly string[];
  /** By URL. */
  readonly nodeNames: Readonly<Record<string, string>>;
  readonly transports: readonly Transport[];
  readonly rooms: readonly string[];
}

export function start(options: ChatOptions): Chat {
  return new Chat(options);
}

export class Chat {
  readonly #client: Client;
  readonly #sightings: Sighting[] = [];
  #freezes = 0;
  #pausesInNextSend = false;

  constructor(private readonly options: ChatOptions) {
    const { user, token, urls, nodeNames, transports, rooms } = options;
    const log = ({ message, url, room, error }: LogEntry) =>
      console.log([message, url && nodeNames[url], room, error].filter(Boolean).join(" | "));
    this.#client = createClient({ url: urls, profile: user, token: () => token, transports, log });
    this.#client.grantedRooms.subscribe(() => {});
    this.#client.outbox.subscribe(() => {});
    for (const room of rooms) this.#open(room);
    document.addEventListener("freeze", () => this.#freezes++);
  }

  send({ room, text, fileBytes }: { room: string; text: string; fileBytes: number | undefined }): string {
    const files = fileBytes === undefined ? undefined : [new File([fileContent(text, fileBytes)], "notes.txt")];
    if (this.#pausesInNextSend) pauseInNextWrite();
    this.#pausesInNextSend = false;
    return this.#client.room(room).send(text, { files });
  }

  pause(): void {
    setTimeout(showDialog);
  }

  pauseInNextSend(): void {
    this.#pausesInNextSend = true;
  }

  /** Returns the former text. Like a user, the page changes only a message that it shows. */
  edit(room: string, id: string, text: string): string | undefined {
    const former = this.textOf(room, id);
    if (former !== undefined) this.#client.room(room).edit(id, text);
    return former;
  }

  redact(room: string, id: string): boolean {
    const isShown = this.textOf(room, id) !== undefined;
    if (isShown) this.#client.room(room).redact(id);
    return isShown;
  }

  async discard(id: string): Promise<boolean> {
    const { outbox } = this.#client;
    return outbox.getSnapshot().messages.some((message) => message.id === id) && outbox.discard(id);
  }

  textOf(room: string, id: string): string | undefined {
    return this.#window(room).messages.findLast((message) => message.id === id)?.data;
  }

  isDurable(): boolean {
    return this.#client.outbox.getSnapshot().durable;
  }

  connection(): { status: string; url: string | undefined; transport: string | undefined } {
    const { status, url, transport } = this.#client.connection.getSnapshot();
    return { status, url, transport };
  }

  countFreezes(): number {
    return this.#freezes;
  }

  /** Whether this tab holds a Web Lock for which another tab waits, as the tab that sends for all does. */
  isSender(): Promise<boolean> {
    const own = this.options.page;
    return navigator.locks.request(own, async () => {
      const { held = [], pending = [] } = await navigator.locks.query();
      const { clientId } = held.find(({ name }) => name === own)!;
      return held.some((lock) => lock.clientId === clientId && pending.some(({ name }) => name === lock.name));
    });
  }

  /** Returns each sighting once. */
  report(): { view: View; sightings: Sighting[] } {
    const outbox = this.#client.outbox.getSnapshot().messages.map(({ state, ref, action, data, room, error }) => {
      const description = [state, action, data ?? ref, "for", room, error].filter(Boolean).join(" ");
      return { state, ref, description };
    });
    const rooms = this.options.rooms.map((room) => this.#view(room));
    const { status, url, transport } = this.connection();
    const connection = url ? `${status} at ${this.options.nodeNames[url]} over ${transport}` : status;
    return { view: { page: this.options.page, connection, rooms, outbox }, sightings: this.#sightings.splice(0) };
  }

  #view(room: string): RoomView {
    const { status, items } = this.#window(room);
    const last = this.#client.grantedRooms.getSnapshot().rooms.find(({ name }) => name === room)?.last;
    const { members } = this.#client.room(room).presence.getSnapshot();
    return {
      room,
      status,
      messages: newestStored(items),
      preview: last?.kind === "message" ? String(last.data) : null,
      present: [...new Set(members.map(({ user }) => user))].sort(),
    };
  }

  #window(room: string) {
    return this.#client.room<string>(room).window().getSnapshot();
  }

  #open(name: string): void {
    const { page, user } = this.options;
    const room = this.#client.room(name);
    let known = new Set<string>();
    room.enter();
    room.presence.subscribe(() => {});
    room.window().subscribe(() => {
      const { items } = this.#window(name);
      if (new Set(items.map(({ id }) => id)).size < items.length) reportError(new Error(`duplicate: ${name} shows a message twice`));
      const sightings = newestStored(items).map((shown, at, all) => ({ ...shown, page, user, room: name, previous: all[at - 1]?.offset }));
      const keyOf = ({ id, offset, previous, text }: Sighting) => `${id} ${offset} ${previous} ${text}`;
      this.#sightings.push(...sightings.filter((sighting) => !known.has(keyOf(sighting))));
      known = new Set(sightings.map(keyOf));
    });
  }
}

/** Stops all of the page's scripts until the test accepts the dialog. */
function showDialog(): void {
  if (!confirm("Continue?")) throw new Error("the page did not stay paused");
}

/** The open transaction then blocks the database for the other tabs. */
function pauseInNextWrite(): void {
  const { put } = IDBObjectStore.prototype;
  IDBObjectStore.prototype.put = function (...args) {
    IDBObjectStore.prototype.put = put;
    const request = put.apply(this, args);
    request.addEventListener("success", showDialog);
    return request;
  };
}

function newestStored(items: readonly WindowItem<string>[]): Shown[] {
  return items.slice(-REPORTED_MAX).flatMap((item) => {
    const offset = item.kind === "message" ? item.offset : item.last;
    return offset ? [{ id: item.id, offset, text: item.kind === "message" ? item.data : null }] : [];
  });
}
