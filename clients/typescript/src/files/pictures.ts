/** Removes the metadata of pictures, measures them, and draws their thumbnails. */

import { filesOf, type Group, versionOf } from "../outbox/group.js";
import { RoomkeeperError } from "../types/errors.js";
import type { MessageFile } from "../types/files.js";
import { OCTET_STREAM } from "./inputs.js";
import { inspect } from "./metadata/index.js";

const JPEG = "image/jpeg";
/** The longer side of a thumbnail. */
const THUMBNAIL_PIXELS = 480;
const THUMBNAIL_BYTES_MAX = 256 * 1024;
/** The last of these pages have decoded nothing, so even reading the files crashes the tab. */
const CRASHES_MAX = 4;
const PROBE_RGBA = [40, 120, 200, 255];
/** Some browsers change pixels by an amount that nobody sees. */
const PROBE_TOLERANCE = 8;

interface Picture {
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
    if (!plan) {
      prepared.files.push(file);
      continue;
    }
    if (!mayDecode && (group.restarts ?? 0) >= CRASHES_MAX) {
      throw new RoomkeeperError("too_large", "this device could not remove the metadata of the files; send smaller pictures", false);
    }
    const original = await read(key);
    if (!original) return undefined;
    const { blob, type: found = file.type } = await inspect(original, plan.isOriginal);
    // An application's own type stays.
    const type = file.type === OCTET_STREAM || file.type.startsWith("image/") ? found : file.type;
    const picture = mayDecode && type.startsWith("image/") ? await toPicture(blob, type) : undefined;
    const { thumbnail, ...pixels } = picture ?? {};
    const isCleaned = blob !== original;
    if (isCleaned) add(file.id, versionOf(key, "e"), blob);
    if (thumbnail) add(plan.thumbnail, versionOf(key, "t"), thumbnail);
    prepared.extraSize += (isCleaned ? file.size : 0) + (thumbnail?.size ?? 0);
    prepared.files.push({
      ...file,
      type,
      size: isCleaned ? blob.size : file.size,
      ...pixels,
      ...(thumbnail && { thumbnail: plan.thumbnail }),
    });
  }
  return prepared;
}

/** Returns `undefined` if this platform cannot decode the picture. */
async function toPicture(blob: Blob, type: string): Promise<Picture | undefined> {
  // This applies the rotation that EXIF asks for.
  const bitmap = await globalThis.createImageBitmap?.(blob).catch(() => undefined);
  if (!bitmap) return undefined;
  const { width, height } = bitmap;
  // A picture can be shown without a thumbnail.
  const thumbnail = await toThumbnail(bitmap, type).catch(() => undefined);
  bitmap.close();
  return { thumbnail, width, height };
}

async function toThumbnail(bitmap: ImageBitmap, type: string): Promise<Blob | undefined> {
  // WebP keeps transparency. A browser that cannot write it returns a PNG, which may be too large.
  for (const format of type === JPEG ? [JPEG] : ["image/webp", JPEG]) {
    const thumbnail = await draw(bitmap, format, 0.8);
    if (!thumbnail || thumbnail.size <= THUMBNAIL_BYTES_MAX) return thumbnail;
  }
  return undefined;
}

/** Browsers that resist fingerprinting give noise or white for the pixels of a canvas. */
function isReadable(context: CanvasRenderingContext2D): boolean {
  context.fillStyle = `rgb(${PROBE_RGBA.slice(0, 3)})`;
  context.fillRect(0, 0, 1, 1);
  const { data } = context.getImageData(0, 0, 1, 1);
  context.clearRect(0, 0, 1, 1);
  return PROBE_RGBA.every((value, at) => Math.abs(data[at]! - value) <= PROBE_TOLERANCE);
}

async function draw(bitmap: ImageBitmap, type: string, quality: number): Promise<Blob | undefined> {
  const scale = Math.min(1, THUMBNAIL_PIXELS / Math.max(bitmap.width, bitmap.height));
  const width = Math.max(1, Math.round(bitmap.width * scale));
  const height = Math.max(1, Math.round(bitmap.height * scale));
  const canvas = globalThis.OffscreenCanvas
    ? new OffscreenCanvas(width, height)
    : Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d") as CanvasRenderingContext2D;
  if (!isReadable(context)) return undefined;
  context.imageSmoothingQuality = "high";
  context.drawImage(bitmap, 0, 0, width, height);
  if ("convertToBlob" in canvas) return canvas.convertToBlob({ type, quality });
  return new Promise((resolve, reject) => canvas.toBlob((blob) => (blob ? resolve(blob) : reject(new Error("no picture"))), type, quality));
}
