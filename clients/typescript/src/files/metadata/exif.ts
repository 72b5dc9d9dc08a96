/** EXIF is a TIFF header and a tree of directories: a count (2 bytes), entries of tag (2), type (2), count (4), value (4), and a link (4). */
import { type Bytes, textAt, viewOf } from "./binary.js";

export const EXIF_PREFIX = "Exif\0\0";
const ENTRY_BYTES = 12;

/** For each depth, the tag to keep and the tag of the next directory. Cameras state Adobe RGB with the last two, without a profile. */
const KEPT: readonly { readonly tag: number; readonly child?: number }[] = [
  { tag: 0x0112, child: 0x8769 }, // Orientation
  { tag: 0xa001, child: 0xa005 }, // ColorSpace
  { tag: 0x0001 }, // InteroperabilityIndex
];

/** Returns EXIF with only the orientation and the colour space, and with `EXIF_PREFIX` if `exif` has it. `undefined` if it is unreadable. */
export function reduceExif(exif: Bytes): Bytes | undefined {
  const start = textAt(exif, 0, 5) === "Exif\0" ? EXIF_PREFIX.length : 0;
  const tiff = exif.subarray(start);
  const order = textAt(tiff, 0, 2);
  if (tiff.length < 8 || (order !== "II" && order !== "MM")) return undefined;
  const isLittle = order === "II";
  const view = viewOf(tiff);

  const find = (directory: number, tag: number | undefined): Bytes | undefined => {
    if (directory + 2 > tiff.length) return undefined;
    const end = Math.min(tiff.length, directory + 2 + ENTRY_BYTES * view.getUint16(directory, isLittle));
    for (let at = directory + 2; at + ENTRY_BYTES <= end; at += ENTRY_BYTES) {
      if (view.getUint16(at, isLittle) === tag) return tiff.subarray(at, at + ENTRY_BYTES);
    }
    return undefined;
  };
  const encode = (small: number, length: number): number[] => {
    const field = [small, 0, 0, 0].slice(0, length);
    return isLittle ? field : field.reverse();
  };

  const reduced = [...tiff.subarray(0, 4), ...encode(8, 4)];
  let directory = view.getUint32(4, isLittle);
  for (const { tag, child } of KEPT) {
    const entry = find(directory, tag);
    const pointer = find(directory, child);
    reduced.push(...encode([entry, pointer].filter(Boolean).length, 2), ...(entry ?? []));
    if (pointer) reduced.push(...pointer.subarray(0, 8), ...encode(reduced.length + ENTRY_BYTES + 4, 4));
    reduced.push(...encode(0, 4));
    if (!pointer) break;
    directory = viewOf(pointer).getUint32(8, isLittle);
  }
  return reduced.length <= tiff.length ? Uint8Array.of(...exif.subarray(0, start), ...reduced) : undefined;
}
