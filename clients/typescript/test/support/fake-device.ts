/** Gives each test of the importing file a paused clock, a fake room, and one device's storage. */
import { afterEach, beforeEach, vi } from "vitest";
import { type Client, type ClientOptions, createClient, memoryStorage, type Room, type Storage } from "../../src/index.js";
import { FakeRoom } from "./fake-room.js";

export let server: FakeRoom;
export let storage: Storage;
const clients: Client[] = [];

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new Error("no list of nodes"));
  server = new FakeRoom();
  storage = memoryStorage();
});
afterEach(async () => {
  for (const client of clients.splice(0)) await close(client);
  vi.useRealTimers();
  vi.restoreAllMocks();
});

export const pass = () => vi.advanceTimersByTimeAsync(1_000);
/** The next client finds the unsent messages in `storage`. */
export const close = (client: Client) => Promise.all([client.close({ discard: true }), pass()]);
export const disk = async () => JSON.stringify(await storage.read("", "\uffff"));
export const shown = (room: Room) =>
  room.getSnapshot().items.map((item) => (item.kind === "message" ? item.data : item.redacted ? `(${item.redacted.from})` : item.reason));
export const unsent = (client: Client) =>
  client.outbox.getSnapshot().messages.map(({ action, data, error }) => [action, data, error?.code]);
export const filler = (count: number) => server.say(...Array.from({ length: count }, (_, n) => n));

export function connect(options: ClientOptions = {}): Client {
  const client = createClient({ url: "http://127.0.0.1:9", user: "ann", WebSocket: server.WebSocket, storage, ...options });
  clients.push(client);
  return client;
}

/** Loads a page that shows the room, three items at a time. */
export async function page(options: ClientOptions = {}): Promise<{ client: Client; room: Room }> {
  const client = connect(options);
  const room = client.room("a", { page: 3 });
  room.subscribe(() => {});
  await pass();
  return { client, room };
}
