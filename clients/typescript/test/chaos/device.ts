/** A browser profile, and its user, who does one thing at a time in any running tab. */
import type { Written } from "./history.js";
import type { TcpProxy } from "./proxy.js";
import type { Random } from "./random.js";
import type { Recorder } from "./recorder.js";
import type { Tab } from "./tab.js";
import { waitFor } from "./wait.js";

/** These names hash to different shards, so every node owns a room. */
export const ROOMS = ["red", "green", "blue"];
const FILE_BYTES = [100, 20_000, 300_000];
const CHANGES = ["edit", "redact", "discard"] as const;
/** A random change concerns one of this many newest messages. */
const RECENT = 6;

export class Device {
  readonly #changeable: Written[] = [];
  #texts = 0;

  /** @param proxies the device's path to each node */
  constructor(
    readonly user: string,
    readonly tabs: readonly Tab[],
    readonly proxies: readonly TcpProxy[],
    private readonly random: Random,
    private readonly recorder: Recorder,
  ) {}

  /** Makes each kind of change to a new message. During a fault, those messages are still unsent. */
  async writeBurst(): Promise<void> {
    const room = this.random.pick(ROOMS);
    await this.#send(this.#anyTab(), room);
    for (const change of this.random.shuffle(CHANGES)) {
      const message = await this.#send(this.#anyTab(), room);
      // Another tab may not show the message yet.
      for (const tab of this.random.shuffle(this.#runningTabs())) {
        if (await this.#change(tab, change, message)) break;
      }
    }
    await this.#send(this.#anyTab(), this.random.pick(ROOMS), this.random.pick(FILE_BYTES));
  }

  /** Sends a message from each running tab to each room. The user never changes these. */
  async sendProbes(): Promise<void> {
    for (const tab of this.#runningTabs()) {
      for (const room of ROOMS) await this.#sendFinal(tab, room);
    }
  }

  /** Edits one recent message, and redacts another. */
  async revise(): Promise<void> {
    const visible = this.#changeable.slice(-RECENT).filter(({ isRedacted, isDiscarded }) => !isRedacted && !isDiscarded);
    const [edited, redacted] = this.random.shuffle(visible);
    if (edited) await this.#change(this.#anyTab(), "edit", edited);
    if (redacted) await this.#change(this.#anyTab(), "redact", redacted);
  }

  async actAtRandom(): Promise<void> {
    const action = this.random.pick(["send", "send", "attach", "edit", ...CHANGES] as const);
    if (action === "send" || action === "attach") {
      await this.#send(this.#anyTab(), this.random.pick(ROOMS), action === "attach" ? this.random.pick(FILE_BYTES) : undefined);
    } else if (this.#changeable.length > 0) {
      await this.#change(this.#anyTab(), action, this.random.pick(this.#changeable.slice(-RECENT)));
    }
  }

  /** Waits until the tab's writes are saved, so that they must survive it. Then sends a message that need not. */
  async prepareUnload(tab: Tab): Promise<void> {
    const sibling = this.tabs.find((other) => other !== tab)!;
    const { room, id, text } = await this.#sendFinal(tab, this.random.pick(ROOMS));
    await waitFor(`saved outbox in ${tab.name}`, async () => {
      if ((await sibling.chat.textOf(room, id)) === undefined) return [`${sibling.name} does not show ${text}`];
      return (await tab.chat.isDurable()) ? [] : ["the outbox is not durable"];
    });
    await tab.observe();
    const last = await this.#sendFinal(tab, room);
    last.mayBeLost = true;
  }

  async sendAndPause(tab: Tab): Promise<void> {
    await tab.chat.pauseInNextSend();
    await this.#send(tab, this.random.pick(ROOMS));
  }

  /** The index of the node that the tab is connected to. */
  async findNode(tab: Tab): Promise<number> {
    let index = -1;
    await waitFor(`connection of ${tab.name}`, async () => {
      const { status, url } = await tab.chat.connection();
      index = this.proxies.findIndex(({ port }) => url?.endsWith(`:${port}`));
      return status === "online" && index >= 0 ? [] : [`it is ${status} at ${url}`];
    });
    return index;
  }

  async findSender(): Promise<Tab> {
    let index = -1;
    await waitFor(`sending tab of ${this.user}`, async () => {
      index = (await Promise.all(this.tabs.map((tab) => tab.chat.isSender()))).indexOf(true);
      return index >= 0 ? [] : ["no tab holds a lock for which another one waits"];
    });
    return this.tabs[index]!;
  }

  async #send(tab: Tab, room: string, fileBytes?: number): Promise<Written> {
    const message = await this.#sendFinal(tab, room, fileBytes);
    this.#changeable.push(message);
    return message;
  }

  async #sendFinal(tab: Tab, room: string, fileBytes?: number): Promise<Written> {
    const text = this.#newText();
    const id = await tab.chat.send({ room, text, fileBytes });
    const message = { id, room, user: this.user, page: tab.name, text, fileBytes, edits: [] };
    this.recorder.history.written.push(message);
    this.recorder.note(tab.name, `send ${text} to ${room} as ${id}${fileBytes ? `, with ${fileBytes} bytes` : ""}`);
    return message;
  }

  /** Returns whether the tab has made the change. */
  async #change(tab: Tab, change: (typeof CHANGES)[number], message: Written): Promise<boolean> {
    const { room, id } = message;
    switch (change) {
      case "edit": {
        const text = `${message.text}/${message.edits.length + 1}`;
        const replaces = await tab.chat.edit(room, id, text);
        if (replaces === undefined) return false;
        message.edits.push({ page: tab.name, text, replaces });
        break;
      }
      case "redact":
        if (!(await tab.chat.redact(room, id))) return false;
        message.isRedacted = true;
        break;
      case "discard":
        if (!(await tab.chat.discard(id))) return false;
        message.isDiscarded = true;
        break;
    }
    this.recorder.note(tab.name, `${change} ${message.text}`);
    return true;
  }

  #newText(): string {
    return `${this.user}#${++this.#texts}`;
  }

  #runningTabs(): Tab[] {
    return this.tabs.filter(({ isRunning }) => isRunning);
  }

  #anyTab(): Tab {
    return this.random.pick(this.#runningTabs());
  }
}
