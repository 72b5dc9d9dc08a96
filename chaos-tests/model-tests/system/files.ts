/** A minimal client for uploads and downloads. It shares no code with the SDK, and each request goes to the next node. */
import type { Commands } from "../../../clients/typescript/src/wire/protocol.js";
import { type Body, bytesOf, type Mark } from "../attachments.js";
import type { User } from "../state.js";
import type { System } from "./system.js";

const TUS = { "tus-resumable": "1.0.0" };
/** The most files of one request for links. */
const LINKS_MAX = 100;

export interface Exchange {
  status: number;
  headers: Headers;
  bytes: Buffer;
}

export class FileClient {
  /** The id of each content that was uploaded without the SDK or has been in the log, oldest first. */
  readonly ids = new Map<Mark, string>();
  /** The paths of the tickets that each user keeps, by the file's id. */
  readonly tickets = new Map<User, Record<string, string>>();

  constructor(private readonly system: System) {}

  create(user: User, { mark, size }: Body): Promise<Exchange> {
    const id = crypto.randomUUID();
    this.ids.set(mark, id);
    const headers = { ...TUS, "upload-length": String(size), "upload-metadata": `id ${btoa(id)}` };
    return this.#ask(user, "uploads", { method: "POST", headers });
  }

  append(user: User, body: Body, from: number, to: number): Promise<Exchange> {
    const headers = { ...TUS, "upload-offset": String(from), "content-type": "application/offset+octet-stream" };
    return this.#ask(user, `uploads/${this.ids.get(body.mark)}`, { method: "PATCH", headers, body: bytesOf(body).subarray(from, to) });
  }

  upload(user: User, method: "HEAD" | "DELETE", { mark }: Body): Promise<Exchange> {
    return this.#ask(user, `uploads/${this.ids.get(mark)}`, { method, headers: TUS });
  }

  download(user: User, { mark }: Body): Promise<Exchange> {
    return this.#ask(user, `files/${this.ids.get(mark)}`, {});
  }

  /** Asks for the newest files, whatever became of them. */
  async links(user: User): Promise<{ status: number; asked: string[]; links: Record<string, string> }> {
    const asked = [...this.ids.values()].slice(-LINKS_MAX);
    const { status, body } = await this.system.send<Partial<Commands["links"][1]>>(user, "POST", "/links", { files: asked });
    return { status, asked, links: body.links ?? {} };
  }

  /** Follows a link without any token. */
  follow(link: string): Promise<Exchange> {
    return this.system.exchange(undefined, `${this.system.cluster.next().url}/${link}`, {});
  }

  #ask(user: User, path: string, request: Parameters<System["exchange"]>[2]): Promise<Exchange> {
    return this.system.exchange(user, `${this.system.cluster.next().url}/v1/rooms/${this.system.room}/${path}`, request);
  }
}
