/** A minimal client for each way to read a room's log. They follow the manual, and share no code with the SDK. */
import { type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import { WebSocket } from "ws";
import { readCentrifugeHistory, subscribeWithChannelToken, subscribeWithOwnToken } from "./centrifuge.js";
import { Reader, type Source } from "./reader.js";
import type { Item } from "./receiver.js";
import { tokenOf } from "./tokens.js";

export interface Transport {
  /** The action that it needs. One that needs `history` stops at the end of the log. */
  action: "subscribe" | "history";
  /** Whether it leaves out edits, and items without data. */
  isPlain?: true;
  /** Whether the settings choose its actions, which include `create`. */
  hasFixedActions?: true;
  read(source: Source, reader: Reader): void | Promise<void>;
}

interface Frame {
  id?: number;
  ok?: { from: number; life: string };
  error?: { code: string };
  messages?: { items: Item[] };
  moved?: object;
  deleted?: object;
}

interface Event {
  event?: string;
  id?: string;
  data: string;
}

const JOIN_ID = 2;
const CLOSE_REASONS: Record<number, string> = { 4500: "unauthorized", 4501: "forbidden" };
/** The errors of a connection that a node or the test has ended. */
const NETWORK_ERRORS = ["ECONNRESET", "ECONNREFUSED", "EPIPE", "ABORT_ERR"];

function helloFrame({ credential }: Source): string {
  return JSON.stringify({ id: 1, hello: { token: tokenOf(credential) } });
}

function joinFrame({ room, from }: Source): string {
  return JSON.stringify({ id: JOIN_ID, join: { room, from: from === "beginning" ? from : { offset: from }, presence: false } });
}

function takeFrame(reader: Reader, text: string): void {
  const { id, ok, error, messages, moved, deleted }: Frame = JSON.parse(text);
  if (ok && id === JOIN_ID) reader.begin(ok.from, ok.life);
  if (messages) reader.add(messages.items);
  if (error) reader.finish(error.code);
  if (moved) reader.finish("moved");
  if (deleted) reader.finish("deleted");
}

function readSocket(path: string, source: Source, reader: Reader): void {
  const socket = new WebSocket(source.url + path, { followRedirects: true });
  reader.signal.addEventListener("abort", () => socket.terminate());
  socket.on("open", () => {
    socket.send(helloFrame(source));
    socket.send(joinFrame(source));
  });
  socket.on("message", (frame) => takeFrame(reader, String(frame)));
  socket.on("error", () => reader.finish("closed"));
  socket.on("close", (code) => reader.finish(CLOSE_REASONS[code] ?? "closed"));
}

/** Returns the response, or ends the reader if that is an error. */
async function call(reader: Reader, url: string, headers: Record<string, string>, body?: string): Promise<IncomingMessage | undefined> {
  const method = body === undefined ? "GET" : "POST";
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { method, headers, signal: reader.signal, agent: false }, resolve).on("error", reject).end(body);
  });
  if (response.statusCode! < 300) return response;
  const { error } = (await json(response)) as { error: { code: string } };
  reader.finish(error.code);
  return undefined;
}

function bearer({ credential }: Source): Record<string, string> {
  return { authorization: `Bearer ${tokenOf(credential)}` };
}

/** A comment has no `data`. */
async function* eventsOf(response: IncomingMessage | undefined): AsyncGenerator<Partial<Event>> {
  let rest = "";
  for await (const chunk of response?.setEncoding("utf8") ?? []) {
    const blocks = (rest + chunk).split("\n\n");
    rest = blocks.pop()!;
    for (const block of blocks) yield Object.fromEntries(block.split("\n").map((line) => line.split(/: ?(.*)/s, 2)));
  }
}

async function readHistory(source: Source, reader: Reader): Promise<void> {
  for (let from = source.from; ; from = reader.next) {
    const response = await call(reader, `${source.url}/v1/rooms/${source.room}/messages?limit=1000&from=${from}`, bearer(source));
    if (!response) return;
    const { items, next } = (await json(response)) as { items: Item[]; next: number };
    if (!reader.start) reader.begin(items[0]?.offset ?? next);
    reader.add(items);
    if (items.length === 0) return;
  }
}

async function readEvents(source: Source, reader: Reader, headers = bearer(source), query = ""): Promise<void> {
  const { url, room, from, lastEventId } = source;
  const position = lastEventId === undefined ? {} : { "last-event-id": lastEventId };
  reader.lastEventId = lastEventId;
  const response = await call(reader, `${url}/v1/rooms/${room}/events?from=${from}${query}`, { ...headers, ...position });
  for await (const { event, id, data } of eventsOf(response)) {
    if (data === undefined) continue;
    const value = JSON.parse(data);
    if (event === "failure") return reader.finish(value.error.code);
    if (event === "ready") reader.begin(value.from, value.life);
    else reader.add([value]);
    reader.lastEventId = id;
  }
  reader.finish("closed");
}

async function readWithTicket(source: Source, reader: Reader): Promise<void> {
  const response = await call(reader, `${source.url}/v1/rooms/${source.room}/tickets`, bearer(source), "");
  if (!response) return;
  const { ticket } = (await json(response)) as { ticket: string };
  await readEvents(source, reader, {}, `&ticket=${ticket}`);
}

async function readFallback(source: Source, reader: Reader, isPolling: boolean): Promise<void> {
  const url = `${source.url}/v1/connection`;
  const headers: Record<string, string> = {};
  let sent = 0;
  let after = "0";
  const send = async (frames: string) => (await call(reader, `${url}/send?seq=${++sent}`, headers, frames))?.resume();
  let response = await call(reader, isPolling ? `${url}?poll=true` : url, {}, helloFrame(source));
  while (response) {
    for await (const { event, id, data } of eventsOf(response)) {
      if (data === undefined) {
        if (!isPolling && sent > 0) await send("");
      } else if (event === "key") {
        headers["roomkeeper-connection"] = data;
        await send(joinFrame(source));
      } else if (event === "close") {
        return reader.finish(CLOSE_REASONS[JSON.parse(data).code] ?? "closed");
      } else {
        after = id!;
        takeFrame(reader, data);
      }
    }
    response = isPolling && sent > 0 ? await call(reader, `${url}/poll?after=${after}`, headers, "") : undefined;
  }
  reader.finish("closed");
}

export const TRANSPORTS = {
  socket: { action: "subscribe", read: (source, reader) => readSocket("/v1/ws", source, reader) },
  events: { action: "subscribe", read: readEvents },
  centrifuge: { action: "subscribe", read: subscribeWithOwnToken },
  history: { action: "history", read: readHistory },
  fallback: { action: "subscribe", read: (source, reader) => readFallback(source, reader, false) },
  roomSocket: { action: "subscribe", read: (source, reader) => readSocket(`/v1/rooms/${source.room}/ws`, source, reader) },
  ticket: { action: "subscribe", read: readWithTicket },
  channelToken: { action: "subscribe", hasFixedActions: true, read: subscribeWithChannelToken },
  polling: { action: "subscribe", read: (source, reader) => readFallback(source, reader, true) },
  centrifugeHistory: { action: "history", isPlain: true, read: readCentrifugeHistory },
} satisfies Record<string, Transport>;

export type TransportName = keyof typeof TRANSPORTS;
export const TRANSPORT_NAMES = Object.keys(TRANSPORTS) as TransportName[];

/** Starts to read. Any error but a broken connection becomes the reader's `end`, which no check accepts. */
export function openReader(transport: TransportName, source: Source): Reader {
  const reader = new Reader();
  const read = async () => TRANSPORTS[transport].read(source, reader);
  read().catch((error: NodeJS.ErrnoException) => reader.finish(NETWORK_ERRORS.includes(error.code ?? "") ? "closed" : String(error)));
  return reader;
}
