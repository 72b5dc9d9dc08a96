/** A minimal client of Centrifuge's protocol, in JSON. */
import { WebSocket } from "ws";
import { Reader, type Source } from "./reader.js";
import type { Item } from "./receiver.js";
import { channelToken, connectionToken, READER_ACTIONS, tokenOf } from "./tokens.js";

interface Frame {
  id?: number;
  error?: { message: string };
  push?: { pub?: { data: Item }; unsubscribe?: { code: number } };
  [method: string]: unknown;
}

interface Subscribed {
  offset?: number;
  epoch: string;
  publications?: { data: Item }[];
}

/** The result of a command, or Roomkeeper's code for its error. */
export type Reply<Result> = { result: Result; error?: undefined } | { error: string };

const CLOSE_REASONS: Record<number, string> = { 3005: "unauthorized", 3500: "unauthorized" };
const UNSUBSCRIBE_REASONS: Record<number, string> = { 2000: "deleted", 2500: "moved", 2501: "unauthorized" };

export class CentrifugeClient {
  readonly #socket: WebSocket;
  readonly #reader: Reader;
  readonly #waiting = new Map<number, (frame: Frame) => void>();
  readonly #opened: Promise<unknown>;
  /** Resolves to the reason. */
  readonly #closed: Promise<string>;
  /** Publications wait here while a subscription's reply is being handled. */
  #pushes: Promise<unknown> = Promise.resolve();

  /** The reader gets the publications, and closes the socket. */
  constructor(url: string, reader: Reader) {
    const socket = new WebSocket(`${url}/connection/websocket`);
    this.#socket = socket;
    this.#reader = reader;
    this.#opened = new Promise((resolve) => socket.on("open", resolve));
    this.#closed = new Promise((resolve) => socket.on("close", (code) => resolve(CLOSE_REASONS[code] ?? "closed")));
    void this.#closed.then((reason) => reader.finish(reason));
    reader.signal.addEventListener("abort", () => socket.terminate());
    socket.on("error", () => reader.finish("closed"));
    socket.on("message", (frames) => {
      for (const frame of String(frames).split("\n")) this.#take(JSON.parse(frame));
    });
  }

  async call<Result>(method: string, fields: object): Promise<Reply<Result>> {
    const id = this.#waiting.size + 1;
    const answered = new Promise<Frame>((resolve) => this.#waiting.set(id, resolve));
    void this.#opened.then(() => this.#socket.send(JSON.stringify({ id, [method]: fields })));
    const frame = await Promise.race([answered, this.#closed]);
    if (typeof frame === "string") return { error: frame };
    return frame.error ? { error: frame.error.message.split(":")[0]! } : { result: frame[method] as Result };
  }

  /** Like `call`, but an error ends the reader. */
  async require<Result>(method: string, fields: object): Promise<Result | undefined> {
    const reply = await this.call<Result>(method, fields);
    if (reply.error === undefined) return reply.result;
    this.#reader.finish(reply.error);
    return undefined;
  }

  /** Subscribes to whole items, and recovers them from this offset on. */
  async subscribe(channel: string, from: number, token?: string): Promise<void> {
    const fields = { channel, token, data: { items: true }, recover: true, offset: from - 1 };
    this.#pushes = this.require<Subscribed>("subscribe", fields).then((result) => {
      if (!result) return;
      this.#reader.begin((result.offset ?? 0) + 1, result.epoch);
      for (const { data } of result.publications ?? []) this.#reader.add([data]);
    });
    await this.#pushes;
  }

  #take(frame: Frame): void {
    const { id, push } = frame;
    if (id) this.#waiting.get(id)!(frame);
    else if (!push) this.#socket.send("{}");
    else {
      void this.#pushes.then(() => {
        if (push.pub) this.#reader.add([push.pub.data]);
        if (push.unsubscribe) this.#reader.finish(UNSUBSCRIBE_REASONS[push.unsubscribe.code]!);
      });
    }
  }
}

/** Runs commands on a connection with Centrifugo's token. */
export async function withCentrifuge<Result>(
  url: string,
  user: string,
  use: (client: CentrifugeClient) => Promise<Result>,
): Promise<Result> {
  const reader = new Reader();
  const client = new CentrifugeClient(url, reader);
  try {
    if (!(await client.require("connect", { token: connectionToken(user) }))) throw new Error(`Centrifuge refuses a token: ${reader.end}`);
    return await use(client);
  } finally {
    reader.close();
  }
}

/** The protocol cannot start at the beginning, so the application asks where that is. If it gets no answer, the subscription tells why. */
async function startOf({ url, room, credential, from }: Source): Promise<number> {
  if (from !== "beginning") return from;
  const token = tokenOf({ user: credential.user, rooms: room, actions: READER_ACTIONS });
  const reply = await fetch(`${url}/v1/rooms/${room}`, { headers: { authorization: `Bearer ${token}` } });
  const { first = 1 } = (await reply.json()) as { first?: number };
  return first;
}

export async function subscribeWithOwnToken(source: Source, reader: Reader): Promise<void> {
  const client = new CentrifugeClient(source.url, reader);
  if (await client.require("connect", { token: tokenOf(source.credential) })) await client.subscribe(source.room, await startOf(source));
}

export async function subscribeWithChannelToken(source: Source, reader: Reader): Promise<void> {
  const { url, room, credential } = source;
  const client = new CentrifugeClient(url, reader);
  if (await client.require("connect", { token: connectionToken(credential.user) }))
    await client.subscribe(room, await startOf(source), channelToken(credential));
}

interface History {
  publications?: Item[];
  epoch?: string;
  offset?: number;
}

export async function readCentrifugeHistory({ url, room, credential, from }: Source, reader: Reader): Promise<void> {
  const client = new CentrifugeClient(url, reader);
  if (!(await client.require("connect", { token: tokenOf(credential) }))) return;
  let since = from === "beginning" ? undefined : { offset: from - 1 };
  let limit = 1000;
  for (;;) {
    const page = await client.call<History>("history", { channel: room, limit, since });
    // A node gives each call 4 s, which is too short for a long page on a busy machine.
    if (page.error === "timeout" && limit > 1) {
      limit = Math.ceil(limit / 4);
      continue;
    }
    if (page.error !== undefined) return reader.finish(page.error);
    const { publications = [], epoch, offset = 0 } = page.result;
    if (!epoch) return reader.finish("not_found");
    if (!reader.start) reader.begin(0, epoch);
    reader.add(publications);
    if (publications.length === 0) {
      reader.next = offset + 1;
      return;
    }
    since = { offset: reader.next - 1 };
  }
}
