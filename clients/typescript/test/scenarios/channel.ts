/** The private channel of a scenario, on which windows and the inbox are tested. */
import type { Client } from "../../src/index.js";
import { newRoom } from "../support/data.js";
import { url } from "../support/nodes.js";

/** Sends a request about a room as the scenarios' other user, and returns the response's body. */
export async function asOther(room: string, path: string, body?: string): Promise<string> {
  const request = body === undefined ? {} : { method: "POST", body };
  const response = await fetch(`${url(1)}/v1/rooms/${room}/${path}`, { ...request, headers: { "Roomkeeper-User": "other" } });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path} of ${room}: ${response.status} ${text}`);
  return text;
}

/** Sends a message as that user. */
export async function post(room: string, data: string): Promise<void> {
  await asOther(room, "messages", JSON.stringify({ messages: [{ id: crypto.randomUUID(), data }] }));
}

export class Channel {
  readonly name = newRoom();
  exists = false;
  readonly #manager: Client;
  /** The posted messages, by their first text. */
  readonly #ids = new Map<string, string>();

  constructor(manager: Client) {
    this.#manager = manager;
  }

  /** The manager must be online. */
  async grant(): Promise<void> {
    await this.#manager.createRoom(this.name, { access: "granted" });
    this.exists = true;
    await asOther(this.name, "grant", JSON.stringify({ user: "ann" }));
  }

  async revoke(): Promise<void> {
    await asOther(this.name, "revoke", JSON.stringify({ user: "ann" }));
  }

  async post(texts: string[]): Promise<void> {
    for (const text of texts) this.#ids.set(text, this.#manager.room(this.name).send(text));
    await this.#manager.outbox.drained();
  }

  async edit(first: string, text: string): Promise<void> {
    this.#manager.room(this.name).edit(this.#id(first), text);
    await this.#manager.outbox.drained();
  }

  async redact(first: string): Promise<void> {
    this.#manager.room(this.name).redact(this.#id(first));
    await this.#manager.outbox.drained();
  }

  #id(first: string): string {
    const id = this.#ids.get(first);
    if (id === undefined) throw new Error(`${first} was not posted`);
    return id;
  }
}
