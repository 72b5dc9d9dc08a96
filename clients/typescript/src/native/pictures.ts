/** Measures pictures and draws their thumbnails with the system's decoders, which apply EXIF's rotation and write no metadata. */
import { File } from "expo-file-system";
import { ImageManipulator, type ImageManipulatorContext, SaveFormat } from "expo-image-manipulator";
import { type FileData, type Picture, THUMBNAIL_BYTES_MAX, THUMBNAIL_PIXELS } from "../platform/files.js";
import { DeviceData, urlOf } from "./data.js";

/** Returns `undefined` if this device cannot decode the picture. */
export async function measure(data: FileData, type: string): Promise<Picture | undefined> {
  let context: ImageManipulatorContext | undefined;
  try {
    context = ImageManipulator.manipulate(await urlOf(data));
    const image = await context.renderAsync();
    const { width, height } = image;
    image.release();
    // WebP keeps transparency.
    const format = type === "image/jpeg" ? SaveFormat.JPEG : SaveFormat.WEBP;
    const scale = Math.min(1, THUMBNAIL_PIXELS / Math.max(width, height));
    const scaled = (pixels: number) => Math.max(1, Math.round(pixels * scale));
    const thumbnail = await save(context.resize({ width: scaled(width), height: scaled(height) }), format);
    return { thumbnail: thumbnail.size <= THUMBNAIL_BYTES_MAX ? thumbnail : undefined, width, height };
  } catch {
    // The picture is sent as a plain file.
    return undefined;
  } finally {
    context?.release();
  }
}

async function save(context: ImageManipulatorContext, format: SaveFormat): Promise<FileData> {
  const image = await context.renderAsync();
  const { uri } = await image.saveAsync({ format, compress: 0.8 }).finally(() => image.release());
  const file = new File(uri);
  return DeviceData.ofBytes(await file.bytes().finally(() => file.delete()), `image/${format}`);
}
