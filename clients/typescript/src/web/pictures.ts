/** Measures pictures and draws their thumbnails, where there is a canvas. */
import { type FileData, type Picture, THUMBNAIL_BYTES_MAX, THUMBNAIL_PIXELS } from "../platform/files.js";

const JPEG = "image/jpeg";
const PROBE_RGBA = [40, 120, 200, 255];
/** Some browsers change pixels by an amount that nobody sees. */
const PROBE_TOLERANCE = 8;

/** Returns `undefined` if this platform cannot decode the picture. */
export async function measure(data: FileData, type: string): Promise<Picture | undefined> {
  // This applies the rotation that EXIF asks for.
  const bitmap = await globalThis.createImageBitmap?.(data as Blob).catch(() => undefined);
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
