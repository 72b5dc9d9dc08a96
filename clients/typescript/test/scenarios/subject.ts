/** The client that a scenario tests. It runs in Node.js or in a page, so all arguments and results are JSON. */
import { type Client, type ClientOptions, createClient, type Json, type Readable, type Room, type Transport } from "../../src/index.js";
import { until } from "../support/until.js";

export interface SubjectOptions {
  readonly url: string;
  readonly transport: Transport;
  readonly room: string;
  readonly hasApp: boolean;
}

export class Subject {
  readonly #client: Client;
  readonly #room: Room;
  readonly #events: string[] = [];
  readonly #subscribed = new Set<Readable<unknown>>();

  constructor({ url, transport, room, hasApp }: SubjectOptions, platform: ClientOptions) {
    this.#client = createClient({ url, user: "ann", transports: [transport], ...platform });
    const { connection } = this.#client;
    connection.subscribe(() => this.#events.push(connection.getSnapshot().status));
    this.#room = this.#client.room(room);
    this.#follow(this.#room);
    if (hasApp) this.view();
  }

  send(messages: Json[]): void {
    for (const data of messages) this.#room.send(data);
  }

  sendAll(group: Json[]): void {
    this.#room.sendAll(group);
  }

  discardFirst(): Promise<boolean> {
    return this.#client.outbox.discard(this.#firstUnsent());
  }

  retryFirst(): void {
    this.#client.outbox.retry(this.#firstUnsent());
  }

  rejoin(): void {
    this.#room.rejoin();
  }

  connect(): void {
    this.#client.connect();
  }

  disconnect(): void {
    this.#client.disconnect();
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  until(status: string): Promise<void> {
    return until(this.#client, status);
  }

  /** A scenario checks its refused messages in the end. */
  async drained(): Promise<void> {
    const { outbox } = this.#client;
    await outbox.drained().catch((error: Error) => {
      if (!outbox.getSnapshot().messages.some((message) => message.error?.message === error.message)) throw error;
    });
  }

  /** The states that the connection has had. */
  events(): string[] {
    return this.#events;
  }

  roomStatus(): string {
    return this.#room.getSnapshot().status;
  }

  countLost(): number | undefined {
    return this.#room.getSnapshot().restored?.lost.length;
  }

  /** Stored messages behind the last gap: there is one if the room went on by more than 1,000 messages while the connection was broken. */
  shown(): Json[] {
    const { items } = this.#room.getSnapshot();
    const newest = items.slice(items.findLastIndex((item) => item.kind === "gap") + 1);
    return newest.flatMap((item) => (item.kind === "message" && item.state === "stored" ? [item.data] : []));
  }

  unsent(): unknown[] {
    return this.#client.outbox.getSnapshot().messages.map(({ state, error }) => ({ state, code: error?.code }));
  }

  isDurable(): boolean {
    return this.#client.outbox.getSnapshot().durable;
  }

  view(): unknown {
    return this.#follow(this.#room.watch("result"));
  }

  window(channel: string): Json[] {
    return this.#follow(this.#client.room(channel).window()).messages.map(({ data }) => data);
  }

  /** The channel's line, or the inbox's status unless that is `live`. */
  inbox(channel: string): unknown {
    const { status, rooms } = this.#follow(this.#client.grantedRooms);
    const own = rooms.filter(({ name }) => name === channel);
    const lines = own.map(({ unread, last }) => ({ unread, last: last?.kind === "message" ? last.data : last }));
    return status === "live" ? lines : status;
  }

  #firstUnsent(): string {
    return this.#client.outbox.getSnapshot().messages[0]!.id;
  }

  /** Reads a store, and stays subscribed to it. */
  #follow<T>(store: Readable<T>): T {
    if (!this.#subscribed.has(store)) store.subscribe(() => {});
    this.#subscribed.add(store);
    return store.getSnapshot();
  }
}
