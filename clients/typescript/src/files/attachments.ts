/** Queues messages with files. They are saved with the files as attached, and their pictures are prepared afterwards. */

import { uuid } from "../base/uuid.js";
import type { Connection } from "../connection/connection.js";
import type { Delivery } from "../outbox/delivery.js";
import { BYTES, endedBy, filesOf, type Group } from "../outbox/group.js";
import type { Draft, Queue } from "../outbox/queue.js";
import type { Tabs } from "../outbox/tabs.js";
import { checkSizes, waitForDisk } from "../outbox/uploads.js";
import { RoomkeeperError } from "../types/errors.js";
import type { FileCode } from "./index.js";
import type { Input } from "./inputs.js";

/** How many later pages may begin to prepare a message. Decoding a picture can crash the tab. */
const RESTARTS_MAX = 2;

export class Attachments {
  readonly #opened: number = Date.now();
  /** Messages are prepared one at a time, because a decoded photo needs much memory. */
  #isBusy = false;
  /** A tab that does not send tries each group once. */
  readonly #tried = new WeakSet<Group>();

  constructor(
    private readonly queue: Queue,
    private readonly delivery: Delivery,
    private readonly connection: Connection,
    private readonly tabs: Tabs,
    private readonly files: FileCode,
  ) {
    queue.store.subscribe(() => this.update());
  }

  /** Like `Delivery.send`. */
  send(room: string, draft: Draft, inputs: readonly Input[]): readonly string[] {
    const { queue } = this;
    if (inputs.length === 0) return this.delivery.send(room, draft);
    if (draft.messages.length > 1) throw new TypeError("files: they belong to one message; use send");
    if (draft.together) throw new TypeError("files: not in a room with the option together, since other messages do not wait for uploads");
    const files = inputs.map(({ file }) => file);
    checkSizes(files, this.connection);
    const queued = queue.uploads().flatMap((group) => [...filesOf(group), { size: group.extraSize ?? 0 }]);
    const total = [...queued, ...files].reduce((sum, { size }) => sum + size, 0);
    if (total > queue.bytes.max) {
      throw new RoomkeeperError("client_storage_full", `the outbox holds at most ${queue.bytes.max} bytes of files`, false);
    }
    const bytes: Record<string, string> = {};
    let pictures: Group["pictures"];
    for (const { file, isOriginal } of inputs) {
      bytes[file.id] = `${BYTES}${file.id}o`;
      // Only its bytes tell whether a file is a picture.
      pictures = { ...pictures, [file.id]: { thumbnail: uuid(), isOriginal } };
    }
    const ids = this.delivery.send(room, { ...draft, messages: [{ ...draft.messages[0]!, files }], bytes, pictures });
    for (const { file, blob } of inputs) queue.bytes.add(bytes[file.id]!, blob);
    return ids;
  }

  /** Starts on the next message: in the tab that sends, and in tabs that are offline. */
  update(): void {
    if (this.#isBusy || this.connection.isClosed) return;
    const isDue = (group: Group) => this.delivery.isSender || !(this.connection.isOnline || this.#tried.has(group));
    const group = this.queue.uploads().find((group) => group.pictures && !group.ended && isDue(group));
    if (!group) return;
    this.#isBusy = true;
    this.#tried.add(group);
    const prepared = this.tabs.tryLock(group.id, (isElsewhere) => this.#prepare(group, isElsewhere));
    void prepared.finally(() => {
      this.#isBusy = false;
      this.update();
    });
  }

  /** @param isElsewhere another tab is preparing the group, so it has not crashed, and it counts the try. */
  async #prepare(group: Group, isElsewhere: boolean): Promise<void> {
    // The sending tab cannot wait for that tab, which may be frozen.
    if (isElsewhere && !this.delivery.isSender) return;
    const { queue } = this;
    // Decoding can crash the tab, so the message is saved first.
    await queue.disk.commit();
    const { id, written, restarts = 0 } = group;
    // Open tabs may all try to prepare a new message, which is no sign of a crash.
    const isRestart = !isElsewhere && (written < this.#opened || written > Date.now());
    const read = async (key: string) => {
      const original = await queue.bytes.read(key);
      return !isRestart || (await this.#save(id, (current) => ({ ...current, restarts: restarts + 1 }))) ? original : undefined;
    };
    try {
      const prepared = await this.files.preparePictures(
        group,
        isElsewhere || restarts < RESTARTS_MAX,
        read,
        this.connection.platform.files,
      );
      if (!prepared) return;
      const { files, bytes, extraSize, drawn } = prepared;
      for (const [key, blob] of drawn) queue.bytes.add(key, blob);
      await this.#save(id, (current) => ({
        ...current,
        pictures: undefined,
        bytes,
        extraSize,
        messages: [{ ...current.messages[0]!, files }],
      }));
    } catch (error) {
      if (!(error instanceof RoomkeeperError)) throw error;
      if (error.retry) {
        queue.mark([group], false, error);
        await waitForDisk();
      } else await this.#save(id, (current) => ({ ...current, ended: endedBy("refused", error) }));
    }
  }

  /** Changes a group that is still unprepared. Another tab may have been quicker, and may be uploading its result. */
  async #save(id: string, change: (current: Group) => Group): Promise<boolean> {
    if (this.connection.isClosed) return false;
    return this.queue.disk.change((outbox) => {
      const current = outbox.get(id);
      if (!current?.pictures || !(this.delivery.isSender || outbox.access.isExclusive(current))) return false;
      outbox.put(change(current));
      return true;
    }, "attempt");
  }
}
