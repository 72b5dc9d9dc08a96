/** What the tests can do in Hermes. */
import { nativePlatform } from "../../../src/native/platform.js";
import {
  type Client,
  type ClientOptions,
  createClient,
  type Entry,
  type Message,
  type NewFile,
  type Storage,
} from "../../../src/native.js";
import { Subject, type SubjectOptions } from "../../scenarios/subject.js";
import * as screen from "./screen.js";

export class Program {
  #subject!: Subject;
  #client!: Client;
  readonly #clients: Client[] = [];
  #storage!: Storage;

  constructor(private readonly renderExample: (client: Client) => void) {}

  startSubject(options: SubjectOptions): void {
    // Scenarios use one phone after each other, and must not share an outbox.
    this.#subject = new Subject(options, { profile: options.room });
  }

  callSubject(name: string, args: unknown[]): unknown {
    return Reflect.apply(Reflect.get(this.#subject, name), this.#subject, args);
  }

  open(options: ClientOptions): void {
    this.#client = createClient(options);
    this.#clients.push(this.#client);
  }

  /** Later calls go to the client that was opened at this position. */
  select(index: number): void {
    this.#client = this.#clients[index]!;
  }

  connect(): void {
    this.#client.connect();
  }

  disconnect(): void {
    this.#client.disconnect();
  }

  wipe(): Promise<void> {
    return this.#client.wipe();
  }

  status(): string {
    return this.#client.connection.getSnapshot().status;
  }

  /** A string stands for a `Blob` with that text. */
  send(room: string, text: string, files: (NewFile | string)[] = []): string {
    return this.#client.room(room).send(text, { files: files.map((file) => (typeof file === "string" ? new Blob([file]) : file)) });
  }

  discard(id: string): Promise<boolean> {
    return this.#client.outbox.discard(id);
  }

  outbox(): { durable: boolean; error: string | undefined; messages: string[] } {
    const { durable, error, messages } = this.#client.outbox.getSnapshot();
    return { durable, error: error?.code, messages: messages.map(({ state, error }) => error?.code ?? state) };
  }

  /** Opens the room, and leaves it open. */
  messages(name: string): Pick<Message, "data" | "files">[] {
    const room = this.#client.room(name);
    room.subscribe(() => {});
    return room.getSnapshot().messages.map(({ data, files }) => ({ data, ...(files && { files }) }));
  }

  markRead(room: string): void {
    this.#client.room(room).markRead();
  }

  fileUrl(room: string, id: string): Promise<string> {
    return this.#client.room(room).fileUrl(id);
  }

  async download(room: string, id: string): Promise<Uint8Array> {
    return new Uint8Array(await (await this.#client.room(room).download(id)).arrayBuffer());
  }

  openStorage(name: string): void {
    this.#storage = nativePlatform().storage(name);
  }

  /** `null` deletes an entry. */
  write(entries: Entry[]): Promise<void> {
    return this.#storage.write(entries.map(([key, value]) => [key, value ?? undefined]));
  }

  read(from: string, to: string, limit?: number): Promise<readonly Entry[]> {
    return this.#storage.read(from, to, limit);
  }

  showExample(): void {
    this.renderExample(this.#client);
  }

  readonly texts = screen.texts;
  readonly images = screen.images;
  readonly press = screen.press;
  readonly type = screen.type;
  readonly failImage = screen.failImage;
  readonly reportSafeArea = screen.reportSafeArea;
}
