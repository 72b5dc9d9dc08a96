/** An application that uses the TypeScript SDK, and stores its data in a folder. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Client, Room, RoomWindow, Storage, StreamWriter } from "@roomkeeper/client";
import { tracesIn } from "../attachments.js";
import { type Text, textsIn } from "../text.js";
import { filteredSocket, releasedSdk, sdk } from "./sdk.js";

interface DeviceOptions {
  folder: string;
  url: string[];
  room: string;
  hasApp: boolean;
  isConversation: boolean;
  /** Whether it runs the previous release's SDK. */
  isReleased: boolean;
  token: () => string;
}

export class Device {
  readonly client: Client;
  readonly room: Room;
  /** The newest messages without replies, in small pages. */
  readonly window: RoomWindow;
  /** The stream that it is writing, with that stream's first and last text. */
  stream: { writer: StreamWriter; message: Text; last: Text } | undefined;
  /** The texts in all frames since the last `disconnect`. */
  readonly received = new Set<Text>();
  /** What the model has allowed in that time. A frame may arrive some steps after it was sent. */
  readonly allowed = new Set<Text>();
  /** While set, the network drops the node's frames. */
  isLosingFrames = false;
  isRoomOpen = false;
  /** The offset that its subscription to the room delivers next. */
  next = 0;
  readonly #options: DeviceOptions;
  readonly #storage: Storage;
  #closeThread = () => {};

  /** Starts offline, and shows only the list of rooms. */
  constructor(options: DeviceOptions) {
    const WebSocket = filteredSocket((frame) => {
      for (const text of tracesIn(frame)) this.received.add(text);
      const { ok, messages } = JSON.parse(frame);
      if (ok?.room === options.room) this.next = ok.from ?? this.next;
      if (messages?.room === options.room) this.next = messages.items.at(-1).offset + 1;
      return !this.isLosingFrames;
    });
    const { url, token } = options;
    this.#options = options;
    this.#storage = sdk.fileStorage(options.folder);
    const { createClient } = options.isReleased ? releasedSdk : sdk;
    this.client = createClient({ url, token, storage: this.#storage, connect: false, WebSocket });
    this.room = this.client.room(options.room, { page: 1000 });
    this.window = this.room.window({ only: "roots", page: 3 });
    this.client.grantedRooms.subscribe(() => {});
  }

  get isReleased(): boolean {
    return this.#options.isReleased;
  }

  openRoom(): void {
    this.isRoomOpen = true;
    this.room.subscribe(() => {});
    this.window.subscribe(() => {});
    if (this.#options.hasApp) this.room.watch("pinned").subscribe(() => {});
    if (this.#options.isConversation) this.room.seen.subscribe(() => {});
  }

  /** Shows this thread until another one is opened. */
  openThread(ref: string): RoomWindow {
    const thread = this.room.window({ ref, page: 2 });
    const close = thread.subscribe(() => {});
    this.#closeThread();
    this.#closeThread = close;
    return thread;
  }

  /** Closes the application, and starts it again on the same storage. */
  async reload(): Promise<Device> {
    await this.client.close();
    return new Device(this.#options);
  }

  disconnect(): void {
    this.client.disconnect();
    this.isLosingFrames = false;
    this.received.clear();
    this.allowed.clear();
  }

  /** The texts of the stored messages in the room's list. */
  shown(): Text[] {
    return this.room.getSnapshot().messages.flatMap(({ state, data }) => (state === "stored" ? textsIn(data) : []));
  }

  async stored(): Promise<Text[]> {
    return tracesIn(await this.#storage.read("", "\uffff"));
  }

  /** Unlike `stored`, this finds deleted values that the storage has not compacted yet. */
  inFiles(): Text[] {
    const { folder } = this.#options;
    return readdirSync(folder).flatMap((name) => tracesIn(readFileSync(join(folder, name), "utf8")));
  }
}
