/** Measures pictures, draws their thumbnails, and removes the metadata of JPEGs by encoding them again. */
import { RoomkeeperError } from "../errors.js";
import { filesOf, type Group, versionOf } from "../group.js";
import type { MessageFile } from "./types.js";

const JPEG = "image/jpeg";
/** The longer side of a thumbnail. */
const THUMBNAIL_PIXELS = 480;
const THUMBNAIL_BYTES_MAX = 256 * 1024;

interface Picture {
  /** The new encoding, if it replaces the file. */
  readonly blob: Blob | undefined;
  readonly thumbnail: Blob | undefined;
  readonly width: number;
  readonly height: number;
}

export interface Prepared {
  readonly files: MessageFile[];
  readonly bytes: Record<string, string>;
  extraSize: number;
  /** The new bytes, by key. */
  readonly drawn: Map<string, Blob>;
}

/**
 * @param mayDecode false if decoding has crashed earlier pages
 * @param read returns the bytes of a key just before they are decoded, or `undefined` to give up
 */
export async function preparePictures(
  group: Group,
  mayDecode: boolean,
  read: (key: string) => Promise<Blob | undefined>,
): Promise<Prepared | undefined> {
  const prepared: Prepared = { files: [], bytes: { ...group.bytes }, extraSize: 0, drawn: new Map() };
  const add = (id: string, key: string, blob: Blob): void => {
    prepared.bytes[id] = key;
    prepared.drawn.set(key, blob);
  };
  for (const file of filesOf(group)) {
    const key = group.bytes![file.id]!;
    const plan = group.pictures![file.id];
    let picture: Picture | undefined;
    if (plan && mayDecode) {
      const original = await read(key);
      if (!original) return undefined;
      picture = await toPicture(original, file.type, plan.isOriginal);
    } else if (plan && file.type === JPEG && !plan.isOriginal) {
      throw new RoomkeeperError("too_large", `${file.name}: this device could not remove its metadata; send a smaller picture`, false);
    }
    const { blob, thumbnail, ...pixels } = picture ?? {};
    if (blob) add(file.id, versionOf(key, "e"), blob);
    if (thumbnail) add(plan!.thumbnail, versionOf(key, "t"), thumbnail);
    prepared.extraSize += (blob ? file.size : 0) + (thumbnail?.size ?? 0);
    prepared.files.push({ ...file, size: blob?.size ?? file.size, ...pixels, ...(thumbnail && { thumbnail: plan!.thumbnail }) });
  }
  return prepared;
}

/** Returns `undefined` if this platform cannot decode and draw the picture. */
async function toPicture(blob: Blob, type: string, isOriginal: boolean): Promise<Picture | undefined> {
  let bitmap: ImageBitmap | undefined;
  try {
    // This applies the rotation that EXIF asks for.
    bitmap = await createImageBitmap(blob);
    const { width, height } = bitmap;
    const scale = Math.min(1, THUMBNAIL_PIXELS / Math.max(width, height));
    // WebP keeps transparency. A browser that cannot write it returns a PNG, which may be too large.
    let thumbnail = await draw(bitmap, scale, type === JPEG ? JPEG : "image/webp", 0.8);
    if (thumbnail.size > THUMBNAIL_BYTES_MAX) thumbnail = await draw(bitmap, scale, JPEG, 0.8);
    return {
      blob: type === JPEG && !isOriginal ? await draw(bitmap, 1, JPEG, 0.9) : undefined,
      thumbnail: thumbnail.size > THUMBNAIL_BYTES_MAX ? undefined : thumbnail,
      width,
      height,
    };
  } catch {
    // The file is sent as it is.
    return undefined;
  } finally {
    bitmap?.close();
  }
}

async function draw(bitmap: ImageBitmap, scale: number, type: string, quality: number): Promise<Blob> {
  const width = Math.max(1, Math.round(bitmap.width * scale));
  const height = Math.max(1, Math.round(bitmap.height * scale));
  const canvas = globalThis.OffscreenCanvas
    ? new OffscreenCanvas(width, height)
    : Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d") as CanvasRenderingContext2D;
  context.imageSmoothingQuality = "high";
  context.drawImage(bitmap, 0, 0, width, height);
  if ("convertToBlob" in canvas) return canvas.convertToBlob({ type, quality });
  return new Promise((resolve, reject) => canvas.toBlob((blob) => (blob ? resolve(blob) : reject(new Error("no picture"))), type, quality));
}
