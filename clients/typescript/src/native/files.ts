/** Files on React Native. */
import { File } from "expo-file-system";
import type { Files } from "../platform/files.js";
import type { NamedFile } from "../types/files.js";
import { show } from "../web/show.js";
import { DeviceData, urlOf } from "./data.js";
import { measure } from "./pictures.js";
import type { DeviceFile } from "./types.js";

type Opened = ReturnType<Files["open"]>;

export const nativeFiles: Files = {
  open: (file, label) => (hasUri(file) ? openUri(file, label) : openBytes(file, label)),
  create: (parts, type = "") => {
    const data = parts.map((part) => (part instanceof Uint8Array ? DeviceData.ofBytes(part) : part));
    return DeviceData.join(data, type);
  },
  receive: async (response, advanced, failed) => {
    const reader = response.body?.getReader();
    const chunks: Uint8Array<ArrayBuffer>[] = [];
    for (;;) {
      const chunk = await reader?.read().catch(failed);
      if (!chunk || chunk.done) return nativeFiles.create(chunks, response.headers.get("Content-Type") ?? "");
      advanced();
      chunks.push(chunk.value as Uint8Array<ArrayBuffer>);
    }
  },
  createUrl: urlOf,
  measure,
  show: (element, source, options) => {
    const find = (signal: AbortSignal) => source.find(signal).then((found) => (typeof found === "string" ? found : urlOf(found)));
    return show(element, { ...source, find }, options);
  },
};

function hasUri(file: unknown): file is DeviceFile {
  return typeof (file as Partial<DeviceFile> | undefined)?.uri === "string";
}

function openUri({ uri, name, fileName, mimeType, type, original }: DeviceFile, label: string): Opened {
  const file = /^(file|content):/.test(uri) ? new File(uri) : undefined;
  if (!file?.exists) throw new TypeError(`${label}.uri: expected the file: or content: URI of a file that exists`);
  // The `type` of expo-image-picker is a word such as "image".
  const mediaType = mimeType ?? (type?.includes("/") ? type : file.type) ?? "";
  return { data: DeviceData.ofFile(file.uri, file.size, mediaType), name: name ?? fileName ?? file.name, original };
}

function openBytes(file: unknown, label: string): Opened {
  const isBare = file instanceof Blob || file instanceof DeviceData;
  const named = (isBare ? { data: file, name: (file as { name?: string }).name ?? "" } : (file ?? {})) as Partial<NamedFile>;
  const { name, type, original } = named;
  const data = toData(named.data);
  if (!data || typeof name !== "string") {
    throw new TypeError(`${label}: expected { uri }, a Blob, or { data, name } with a Blob or a Uint8Array`);
  }
  return { data, name, type, original };
}

function toData(data: unknown): DeviceData | undefined {
  // `room.download` has returned it. The storage moves only the slice.
  if (data instanceof DeviceData) return data.slice(0, data.size, data.type);
  if (data instanceof Blob) return DeviceData.ofBlob(data);
  // Copies an array, which the application may change.
  return data instanceof Uint8Array ? DeviceData.ofBytes(new Uint8Array(data)) : undefined;
}
