/** Recognises media by their first bytes, and removes the metadata of pictures and the location of recordings without decoding them. */
import { contentOf } from "../../outbox/bytes.js";
import type { FileData, Files } from "../../platform/files.js";
import type { Input } from "../inputs.js";
import { type Bytes, textAt } from "./binary.js";
import { cleanHeif } from "./heif.js";
import { cleanJpeg } from "./jpeg.js";
import { cleanMovie, MOVIE } from "./movie.js";
import { cleanPng } from "./png.js";
import { cleanWebp } from "./webp.js";

/** A picture is cleaned in memory. */
const PICTURE_BYTES_MAX = 256 * 2 ** 20;
const SIGNATURE_BYTES = 64;

interface Format {
  readonly type: string;
  readonly signature: RegExp;
  /** Returns `undefined`, or throws a `RangeError`, if it cannot follow the file's structure or the file must stay whole. */
  readonly clean: (bytes: Bytes) => Bytes | undefined;
}

const FORMATS: readonly Format[] = [
  { type: "image/jpeg", signature: /^\xff\xd8\xff/, clean: cleanJpeg },
  { type: "image/png", signature: /^\x89PNG\r\n/, clean: cleanPng },
  { type: "image/webp", signature: /^RIFF.{4}WEBP/s, clean: cleanWebp },
  { type: "image/avif", signature: /^.{4}ftyp(.{4})*avif/s, clean: cleanHeif },
  { type: "image/heic", signature: /^.{4}ftyp(.{4})*hei[cx]/s, clean: cleanHeif },
  { type: "image/heif", signature: /^.{4}ftyp(.{4})*mif1/s, clean: cleanHeif },
  // Cameras write no GIFs, but an editor may copy a photo's XMP into one.
  {
    type: "image/gif",
    signature: /^GIF8[79]a/,
    clean: (bytes) => (/GPSLat|geo:lat/.test(new TextDecoder().decode(bytes)) ? undefined : bytes),
  },
];
/** TIFF and raw photos, JPEG XL, JPEG 2000, AVI, Matroska. */
const OTHER_MEDIA = /^(II[*U]\0|IIR[OS]|MM\0\*|FUJIFILM|.{4}(JXL |jP {2}|ftyp)|RIFF.{4}AVI |.E\xdf\xa3)/s;

export interface Inspected {
  /** Set if the bytes are a picture of a known format. */
  readonly type?: string;
  /** What to send. It is the same object if nothing was removed. */
  readonly blob: FileData;
  /** `unknown`: the bytes are no picture or video of a known format. */
  readonly location: "none" | "possible" | "unknown";
}

export async function inspect(blob: FileData, isOriginal: boolean, files: Files): Promise<Inspected> {
  const start = textAt(new Uint8Array(await contentOf(blob.slice(0, SIGNATURE_BYTES))), 0, SIGNATURE_BYTES);
  const format = FORMATS.find(({ signature }) => signature.test(start));
  if (!format && !isOriginal && MOVIE.test(start)) {
    const movie = await cleanMovie(blob, files);
    return { blob: movie.blob, location: movie.mayKeepLocation ? "possible" : "none" };
  }
  if (!format) return { blob, location: OTHER_MEDIA.test(start) || MOVIE.test(start) ? "possible" : "unknown" };
  const { type } = format;
  if (isOriginal || blob.size > PICTURE_BYTES_MAX) return { type, blob, location: "possible" };
  const bytes = new Uint8Array(await contentOf(blob));
  const cleaned = tryToClean(format, bytes);
  if (!cleaned) return { type, blob, location: "possible" };
  const isSame = cleaned.length === bytes.length && cleaned.every((byte, at) => byte === bytes[at]);
  return { type, blob: isSame ? blob : files.create([cleaned], type), location: "none" };
}

export async function mayKeepLocation({ file, blob, isOriginal }: Input, files: Files): Promise<boolean> {
  const { location } = await inspect(blob, isOriginal, files);
  return location === "unknown" ? /^(image\/(?!svg|bmp)|video\/)/.test(file.type) : location === "possible";
}

function tryToClean({ clean }: Format, bytes: Bytes): Bytes | undefined {
  try {
    return clean(bytes);
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
