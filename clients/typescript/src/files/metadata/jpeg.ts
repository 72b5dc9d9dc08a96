/** A JPEG is a row of segments: 0xff, a marker, and a big-endian length (2 bytes) that counts itself. Coded pixels follow each `SCAN`. */
import { type Bytes, Output, textAt } from "./binary.js";
import { reduceExif } from "./exif.js";

const FRAME_BASELINE = 0xc0;
const FRAME_LOSSLESS = 0xc3;
const START = 0xd8;
const END = 0xd9;
const SCAN = 0xda;
const APP0 = 0xe0;
const APP1 = 0xe1;
const APP15 = 0xef;
const COMMENT = 0xfe;
/** The application segments that define colours. */
const COLOURS: Readonly<Record<number, string>> = { [APP0]: "JFIF", [APP0 + 2]: "ICC_PROFILE", [APP0 + 14]: "Adobe" };

/** Drops all that follows the first picture too: phones append videos and further pictures, which have a location of their own. */
export function cleanJpeg(bytes: Bytes): Bytes | undefined {
  if (isVideo(bytes)) return undefined;
  const output = new Output(bytes);
  output.append([0xff, START]);
  let hasPixels = false;
  for (let at = findMarker(bytes, 2); at < bytes.length;) {
    const marker = bytes[at + 1]!;
    if (marker === END || marker === START) {
      // A wrong length has led into an embedded thumbnail, so cutting here would lose the picture.
      if (!hasPixels) return undefined;
      output.append([0xff, END]);
      break;
    }
    const end = endOfSegment(bytes, at);
    const next = findMarker(bytes, end);
    const content = bytes.subarray(at + 4, end);
    const isMetadata = (marker >= APP0 && marker <= APP15) || marker === COMMENT;
    const isColours = marker in COLOURS && textAt(content, 0, 12).startsWith(COLOURS[marker]!);
    hasPixels ||= marker === SCAN;
    if (marker === APP1) {
      const exif = reduceExif(content);
      if (exif) output.append([0xff, APP1, 0, exif.length + 2], exif);
    } else if (!isMetadata || isColours) output.append(bytes.subarray(at, marker === SCAN ? next : end));
    at = next;
  }
  return output.bytes;
}

/**
 * Motion JPEG is a row of equally large pictures with only padding between them. The pictures that a camera appends to a photo differ:
 * an MPF segment lists them, other data precedes them, or one of the first two has another size.
 */
function isVideo(bytes: Bytes): boolean {
  const sizes: string[] = [];
  for (let at = 0; at < bytes.length && sizes.length < 3;) {
    const marker = bytes[at + 1]!;
    const end = marker === START || marker === END ? at + 2 : endOfSegment(bytes, at);
    const next = findMarker(bytes, end);
    if (marker === APP0 + 2 && textAt(bytes, at + 4) === "MPF\0") return false;
    if (marker === END && bytes.subarray(end, next).some((byte) => byte !== 0 && byte !== 0xff)) return false;
    if (marker >= FRAME_BASELINE && marker <= FRAME_LOSSLESS && end <= bytes.length) sizes.push(textAt(bytes, at + 5));
    at = next;
  }
  return sizes.length > 1 && new Set(sizes).size === 1;
}

function endOfSegment(bytes: Bytes, at: number): number {
  return at + 2 + 256 * (bytes[at + 2] ?? 0) + (bytes[at + 3] ?? 0);
}

/** Skips padding, and coded pixels with their escapes and restart markers. Returns the length if no marker follows. */
function findMarker(bytes: Bytes, from: number): number {
  for (let at = bytes.indexOf(0xff, from); at >= 0; at = bytes.indexOf(0xff, at + 1)) {
    const marker = bytes[at + 1] ?? 0;
    const isRestart = marker >= 0xd0 && marker < START;
    if (marker >= 0xc0 && marker < 0xff && !isRestart) return at;
  }
  return bytes.length;
}
