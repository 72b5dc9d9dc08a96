/** A PNG is a signature (8 bytes) and chunks: a big-endian length (4), a type (4), the content, and a CRC (4) of type and content. */
import { ascii, type Bytes, Output, textAt, viewOf } from "./binary.js";
import { reduceExif } from "./exif.js";

/** The chunks that decoders require, and those for transparency, colours, density and animation. */
const KEPT = /^[A-Z]|tRNS|bKGD|gAMA|cHRM|sRGB|iCCP|cICP|mDC[Vv]|cLL[Ii]|sBIT|pHYs|acTL|fcTL|fdAT/;

export function cleanPng(bytes: Bytes): Bytes | undefined {
  const output = new Output(bytes);
  output.append(bytes.subarray(0, 8));
  for (let at = 8; at + 12 <= bytes.length;) {
    const type = textAt(bytes, at + 4);
    if (!/^[a-z]{4}$/i.test(type)) return undefined;
    const end = at + 12 + viewOf(bytes).getUint32(at);
    const exif = type === "eXIf" && reduceExif(bytes.subarray(at + 8, end).subarray(0, -4));
    if (exif) {
      const chunk = output.append([0, 0, 0, exif.length], ascii(type), exif, [0, 0, 0, 0]);
      viewOf(chunk).setInt32(chunk.length - 4, crc32(chunk.subarray(4, -4)));
    } else if (KEPT.test(type)) output.append(bytes.subarray(at, end));
    if (type === "IEND") break;
    at = end;
  }
  return output.bytes;
}

function crc32(bytes: Bytes): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc;
}
