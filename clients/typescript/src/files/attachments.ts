/** Queues messages with files. They show at once, and reach the disk together with their bytes when the pictures are drawn. */
import type { Connection } from "../connection.js";
import type { Delivery } from "../delivery.js";
import { RoomkeeperError } from "../errors.js";
import { BYTES, filesOf, type Group } from "../group.js";
import type { Draft, Queue } from "../queue.js";
import type { Entry } from "../types.js";
import { uuid } from "../uuid.js";
import type { Input } from "./inputs.js";
import { toPicture } from "./pictures.js";
import type { MessageFile } from "./types.js";
import { checkSizes } from "./uploads.js";

export class Attachments {
  /** Resolves when all messages so far are on disk. They are prepared one at a time, because a decoded photo needs much memory. */
  saved = Promise.resolve();

  constructor(
    private readonly queue: Queue,
    private readonly delivery: Delivery,
    private readonly connection: Connection,
  ) {}

  /** Like `Delivery.send`. */
  send(room: string, draft: Draft, inputs: readonly Input[]): readonly string[] {
    const { queue } = this;
    if (inputs.length === 0) return this.delivery.send(room, draft);
    if (draft.messages.length > 1) throw new TypeError("files: they belong to one message; use send");
    if (draft.together) throw new TypeError("files: not in a room with the option together, since other messages do not wait for uploads");
    const files = inputs.map(({ file }) => file);
    checkSizes(files, this.connection);
    const total = [...queue.uploads().flatMap(filesOf), ...files].reduce((sum, { size }) => sum + size, 0);
    if (total > queue.bytes.max) {
      throw new RoomkeeperError("client_storage_full", `the outbox holds at most ${queue.bytes.max} bytes of files`, false);
    }
    const bytes = Object.fromEntries(files.map(({ id }) => [id, BYTES + id]));
    const ids = this.delivery.send(room, { ...draft, messages: [{ ...draft.messages[0]!, files }], bytes, isUnready: true });
    queue.bytes.keep(inputs.map(({ file, blob }) => [BYTES + file.id, blob]));
    this.saved = this.saved.then(() => this.#prepare(room, ids[0]!, inputs));
    return ids;
  }

  async #prepare(room: string, id: string, inputs: readonly Input[]): Promise<void> {
    const files: MessageFile[] = [];
    const bytes: Record<string, string> = {};
    const entries: Entry[] = [];
    const add = async (file: string, blob: Blob): Promise<void> => {
      bytes[file] = BYTES + file;
      entries.push([BYTES + file, await this.queue.bytes.encode(blob)]);
    };
    let finish = (group: Group): Group => ({ ...group, bytes, messages: [{ ...group.messages[0]!, files }] });
    try {
      for (const input of inputs) {
        const { blob = input.blob, thumbnail: small, ...pixels } = (await toPicture(input)) ?? {};
        const thumbnail = uuid();
        if (small) await add(thumbnail, small);
        await add(input.file.id, blob);
        files.push({ ...input.file, size: blob.size, ...pixels, ...(small && { thumbnail }) });
      }
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      const { code, message, retry } = error;
      entries.length = 0;
      // A retry would upload the originals, which have their metadata.
      this.queue.bytes.forget(inputs.map(({ file }) => BYTES + file.id));
      finish = (group) => ({ ...group, ended: { state: "refused", code, message, retry } });
    }
    await this.queue.loaded;
    await this.queue.ready(id, finish, entries);
    this.delivery.wake(room);
  }
}
