/** A WebP is "RIFF", a length, "WEBP", and chunks: a type (4 bytes), a little-endian length (4), and content padded to an even length. */
import { ascii, type Bytes, Output, textAt, viewOf } from "./binary.js";
import { reduceExif } from "./exif.js";

const KEPT = /VP8[ LX]|ALPH|ANIM|ANMF|ICCP/;
/** The flags of a leading `VP8X` chunk say which other chunks exist. */
const FLAGS_AT = 20;
const HAS_EXIF = 8;
const HAS_XMP = 4;

export function cleanWebp(bytes: Bytes): Bytes | undefined {
  const view = viewOf(bytes);
  const output = new Output(bytes);
  const header = output.append(bytes.subarray(0, 12));
  const fileEnd = Math.min(bytes.length, 8 + view.getUint32(4, true));
  let removed = HAS_EXIF | HAS_XMP;
  /** What a truncated file lacks of its last chunk. Decoders show the start only if the file's length counts that. */
  let missing = 0;
  for (let at = 12; at + 8 <= fileEnd;) {
    const type = textAt(bytes, at);
    // ImageMagick 6 pads "XMP" with a zero byte.
    if (!/^[ -~\0]{4}$/.test(type)) return undefined;
    const length = view.getUint32(at + 4, true);
    const end = at + 8 + length + (length % 2);
    const exif = type === "EXIF" && reduceExif(bytes.subarray(at + 8, end));
    if (exif) {
      output.append(ascii(type), [exif.length, 0, 0, 0], exif);
      removed = HAS_XMP;
    } else if (KEPT.test(type)) missing = end - at - output.append(bytes.subarray(at, end)).length;
    at = end;
  }
  const cleaned = output.bytes;
  if (cleaned.length <= FLAGS_AT) return undefined;
  viewOf(header).setUint32(4, cleaned.length + missing - 8, true);
  if (textAt(cleaned, 12) === "VP8X") cleaned[FLAGS_AT]! &= ~removed;
  return cleaned;
}
