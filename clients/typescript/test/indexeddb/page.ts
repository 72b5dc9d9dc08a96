/** The script of a page that queues messages with files in IndexedDB. */
import { createClient, indexedDbStorage } from "../../src/index.js";

export interface Options {
  readonly url: string;
  readonly room: string;
}

export type Program = ReturnType<typeof start>;

export function start({ url, room: name }: Options) {
  const client = createClient({ url, user: "ann", profile: name, connect: false });
  const room = client.room(name);
  return {
    connect: () => client.connect(),
    disconnect: () => client.disconnect(),
    drained: () => client.outbox.drained(),
    send: (text: string) => room.send(text),
    sendFile: (text: string, content: string) => room.send(text, { files: [new File([content], "notes.txt")] }),
    sendPhoto: async (text: string) => {
      const canvas = Object.assign(document.createElement("canvas"), { width: 800, height: 600 });
      canvas.getContext("2d")!.fillRect(0, 0, 400, 600);
      const photo = await new Promise<Blob | null>((resolve) => canvas.toBlob(resolve, "image/jpeg"));
      room.send(text, { files: [photo!] });
    },
    read: async (file: string) => (await room.download(file)).text(),
    outbox: () => {
      const { messages, durable, error } = client.outbox.getSnapshot();
      return { messages: messages.map(({ data, state }) => `${data} ${state}`), durable, error: error?.message };
    },
    /** The stored form of each file's bytes. */
    forms: async () => {
      const entries = await indexedDbStorage(`roomkeeper-${name}`).read("o\uffff/b/", "o\uffff/c");
      return entries.map(([, value]) => ((value as { content: unknown }).content instanceof Blob ? "Blob" : "base64"));
    },
    /** Writes a good entry and one that fails. Returns whether the write was reported as done, and the keys that it has left. */
    writeFailing: async (failure: "request" | "clone") => {
      const storage = indexedDbStorage(`${name}-failing`);
      await storage.write([["taken", 1]]);
      const { put } = IDBObjectStore.prototype;
      // Adding an existing key fails in the database, after the call has returned.
      IDBObjectStore.prototype.put = IDBObjectStore.prototype.add;
      const bad = failure === "request" ? (["taken", 2] as const) : (["function", () => {}] as const);
      const [{ status }] = await Promise.allSettled([storage.write([["good", 1], bad])]);
      IDBObjectStore.prototype.put = put;
      return { status, keys: (await storage.read("a", "z")).map(([key]) => key) };
    },
  };
}
