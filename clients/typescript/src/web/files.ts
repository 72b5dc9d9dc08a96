/** Files as standard `Blob`s. */
import type { Files } from "../platform/files.js";
import type { NamedFile } from "../types/files.js";
import { show } from "./show.js";

/** @param measure is passed in, so that an entry point can load it later */
export function blobFiles(measure: Files["measure"]): Files {
  return {
    open: (file, label) => {
      const named: Partial<NamedFile> = file instanceof Blob ? { data: file, name: (file as Partial<File>).name ?? "" } : (file ?? {});
      const { data, name } = named;
      if (!(data instanceof Blob || ArrayBuffer.isView(data)) || typeof name !== "string") {
        throw new TypeError(`${label}: expected a File, a Blob, or { data, name } with a Blob or a Uint8Array`);
      }
      // Copies an array, which the application may change.
      return { ...named, name, data: data instanceof Blob ? data : new Blob([data as BlobPart]) };
    },
    create: (parts, type = "") => new Blob(parts as BlobPart[], { type }),
    receive: (response, advanced, failed) => {
      const reader = response.body?.getReader();
      if (!reader) return (response as Response).blob();
      const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
        const chunk = await reader.read().catch(failed);
        if (!chunk || chunk.done) return stream.close();
        advanced();
        stream.enqueue(chunk.value);
      };
      // A browser can keep this `Blob` on its disk, unlike an array of chunks.
      return new Response(new ReadableStream({ pull }), { headers: response.headers as Headers }).blob();
    },
    createUrl: (data) => URL.createObjectURL(data as Blob),
    revokeUrl: (url) => URL.revokeObjectURL(url),
    measure,
    show,
  };
}
