/**
 * HEIC and AVIF are nested boxes: a big-endian length (4 bytes), a type (4), and content. In `meta`, `iinf` gives the type of each item,
 * and `iloc` its offsets in the file. Nothing may move, so metadata is overwritten.
 */
import { ascii, type Bytes, textAt, viewOf } from "./binary.js";
import { EXIF_PREFIX, reduceExif } from "./exif.js";

const PIXELS = /hvc1|av01|avc1|grid|iden|iovl|tmap/;
const EMPTY_XMP = '<x:xmpmeta xmlns:x="adobe:ns:meta/"/>';
/** A photo of 200 megapixels has about 800 tiles. */
const ITEMS_MAX = 2 ** 16;

/** Offsets in the file. `end` is exclusive, and may be beyond the end of a truncated file. */
interface Span {
  readonly start: number;
  readonly end: number;
}

interface Box extends Span {
  readonly type: string;
  readonly content: number;
}

interface Extent extends Span {
  readonly item: number;
}

/** Copies only the structure and the pixels, so appended videos and metadata that an editor left behind go too. */
export function cleanHeif(bytes: Bytes): Bytes | undefined {
  const boxes = readBoxes(bytes, 0, bytes.length);
  const meta = find(boxes, "meta");
  // An animation's frames are not items.
  if (!meta || find(boxes, "moov")) return undefined;
  const tables = readBoxes(bytes, meta.content + 4, meta.end);
  const info = find(tables, "iinf");
  const locations = find(tables, "iloc");
  const extents = locations && readExtents(bytes, locations, find(tables, "idat"));
  if (!info || !extents) return undefined;
  const types = readTypes(bytes, info);

  const last = boxes.filter(({ type }) => type === "meta" || type === "mdat").at(-1)!;
  const length = extents.reduce((max, { end }) => Math.max(max, end), last.end);
  const output = new Uint8Array(Math.min(length, bytes.length));
  const copy = (start: number, end: number): void => output.subarray(start).set(bytes.subarray(start, end));
  for (const { type, start, content, end } of boxes) {
    if (start >= length) break;
    const isStructure = type === "ftyp" || type === "meta";
    copy(start, isStructure ? end : content);
    if (!isStructure && type !== "mdat") output.set(ascii("free"), start + 4);
  }
  for (const { item, start, end } of extents) {
    const type = types.get(item) ?? "";
    const target = output.subarray(start, end).fill(0);
    if (PIXELS.test(type)) copy(start, end);
    else if (type === "mime") target.fill(0x20).set(ascii(EMPTY_XMP).subarray(0, target.length));
    else if (type === "Exif") target.set(reduceItem(bytes.subarray(start, end)));
    else if (type !== "uri ") return undefined;
  }
  return output;
}

/** An item of EXIF begins with the offset of its TIFF header. Of the bytes before that header, only `EXIF_PREFIX` stays. */
function reduceItem(item: Bytes): number[] {
  const offset = item.length < 4 ? 0 : viewOf(item).getUint32(0);
  const rest = item.subarray(4);
  const prefixAt = Math.max(0, offset - EXIF_PREFIX.length);
  // Some editors state a wrong offset.
  const exif = reduceExif(rest.subarray(prefixAt)) ?? reduceExif(rest.subarray(offset)) ?? reduceExif(rest);
  return exif ? [0, 0, 0, textAt(exif, 0) === "Exif" ? EXIF_PREFIX.length : 0, ...exif] : [];
}

function find(boxes: readonly Box[], type: string): Box | undefined {
  return boxes.find((box) => box.type === type);
}

/** Returns a function that reads the next number, given its length in bytes. */
function reader(bytes: Bytes, from: number): (length: number) => number {
  const view = viewOf(bytes);
  let at = from;
  return (length) => {
    let value = 0;
    for (const end = at + length; at < end; at++) value = value * 256 + view.getUint8(at);
    return value;
  };
}

function readBoxes(bytes: Bytes, from: number, to: number): Box[] {
  const boxes: Box[] = [];
  for (let start = from; start + 8 <= to;) {
    const length = reader(bytes, start)(4);
    const isLong = length === 1;
    const content = start + (isLong ? 16 : 8);
    const end = length === 0 ? to : start + (isLong ? reader(bytes, start + 8)(8) : length);
    const type = textAt(bytes, start + 4);
    // A second `ftyp` begins an appended video.
    if (end < content || (type === "ftyp" && start > 0)) break;
    if (boxes.push({ type, start, content, end }) > ITEMS_MAX) throw new RangeError("too many boxes");
    start = end;
  }
  return boxes;
}

function readTypes(bytes: Bytes, info: Box): Map<number, string> {
  const types = new Map<number, string>();
  const countBytes = bytes[info.content] === 0 ? 2 : 4;
  for (const { content } of readBoxes(bytes, info.content + 4 + countBytes, info.end)) {
    const idBytes = bytes[content] === 3 ? 4 : 2;
    types.set(reader(bytes, content + 4)(idBytes), textAt(bytes, content + 6 + idBytes));
  }
  return types;
}

/** Returns `undefined` for layouts that cameras do not write, such as items inside other items. */
function readExtents(bytes: Bytes, locations: Box, inline: Box | undefined): Extent[] | undefined {
  const read = reader(bytes, locations.content);
  const version = read(4) >>> 24;
  const widths = read(2);
  const offsetBytes = widths >> 12;
  const lengthBytes = (widths >> 8) & 15;
  const baseBytes = (widths >> 4) & 15;
  const indexBytes = version > 0 ? widths & 15 : 0;
  const idBytes = version < 2 ? 2 : 4;
  const extents: Extent[] = [];
  let total = 0;
  for (let items = read(idBytes); items > 0; items--) {
    const item = read(idBytes);
    const method = version > 0 ? read(2) : 0;
    const origin = [0, inline?.content][method];
    const isExternal = read(2) !== 0;
    if (origin === undefined || isExternal) return undefined;
    const base = origin + read(baseBytes);
    for (let count = read(2); count > 0; count--) {
      read(indexBytes);
      const start = base + read(offsetBytes);
      const end = start + read(lengthBytes);
      total += bytes.subarray(start, end).length;
      if (end === start || total > 2 * bytes.length || extents.length === ITEMS_MAX) return undefined;
      extents.push({ item, start, end });
    }
  }
  return extents;
}
