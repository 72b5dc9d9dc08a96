/** The structure of photos as phones save them, with PLACE wherever a location can be, and as they should be sent. The pixels are text. */
import { gzipSync } from "node:zlib";

export const PLACE = "Harbour Street";

type Part = string | Uint8Array;
const join = (...parts: Part[]) => Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part, "latin1") : part)));
export const hex = (digits: string) => Buffer.from(digits.replaceAll(" ", ""), "hex");
const big = (value: number, length = 4) => hex(value.toString(16).padStart(2 * length, "0"));

/** Orientation 6, and a GPS directory. */
const EXIF = join(
  hex("4d4d002a00000008 0002 011200030000000100060000 882500040000000100000026 00000000 0001 001c00070000000e00000038 00000000"),
  PLACE,
);
const ORIENTATION = hex("4d4d002a00000008 0001 011200030000000100060000 00000000");
const XMP = `<x:xmpmeta xmlns:x="adobe:ns:meta/"><exif:GPSLatitude>${PLACE}</exif:GPSLatitude></x:xmpmeta>`;

const box = (type: string, ...parts: Part[]) => join(big(8 + join(...parts).length), type, ...parts);
export const MOVIE = join(box("ftyp", "mp42\0\0\0\0"), box("moov", box("udta", box("\xa9xyz", PLACE))));

const segment = (marker: number, ...parts: Part[]) => join(big(0xff00 + marker, 2), big(2 + join(...parts).length, 2), ...parts);
const jpeg = (...parts: Part[]) => join("\xff\xd8", ...parts, "\xff\xd9");
const COLOURS = join(segment(0xe0, "JFIF\0"), segment(0xe2, "ICC_PROFILE\0P3"), segment(0xee, "Adobe\0"), segment(0xdb, "\xff\xd9"));
const SCAN = join(segment(0xda, "scan"), "pix\xff\0e\xff\xd0ls");
const SECOND = jpeg(segment(0xe1, "Exif\0\0", EXIF), SCAN);
export const JPEG = {
  taken: join(
    jpeg(
      segment(0xe1, "Exif\0\0", EXIF, SECOND),
      "\0\xff\xff",
      segment(0xe1, "http://ns.adobe.com/xap/1.0/\0", XMP),
      segment(0xe2, "MPF\0"),
      segment(0xed, "Photoshop 3.0\0", PLACE),
      COLOURS,
      SCAN,
      segment(0xfe, "Adobe ", PLACE),
      SCAN,
    ),
    SECOND,
    MOVIE,
  ),
  cleaned: jpeg(segment(0xe1, "Exif\0\0", ORIENTATION), COLOURS, SCAN, SCAN),
};

/** A picture with a frame header that states `width`. */
export const frame = (width: number, ...metadata: Part[]) => jpeg(...metadata, segment(0xc0, "\x08", big(240, 2), big(width, 2)), SCAN);
export const MULTI_PICTURE = segment(0xe2, "MPF\0");
export const WITH_PLACE = segment(0xe1, "Exif\0\0", EXIF);

const crc = (bytes: Buffer) => gzipSync(bytes).subarray(-8, -4).reverse();
const chunk = (type: string, content: Part) => join(big(content.length), type, content, crc(join(type, content)));
const png = (exif: Part, text: Part) =>
  join(
    "\x89PNG\r\n\x1a\n",
    chunk("IHDR", "size"),
    chunk("iCCP", "P3"),
    chunk("eXIf", exif),
    chunk("IDAT", "pixels"),
    text,
    chunk("fdAT", "frame"),
    chunk("IEND", ""),
  );
export const PNG = { taken: join(png(EXIF, join(chunk("iTXt", XMP), chunk("zTXt", PLACE))), PLACE), cleaned: png(ORIENTATION, "") };

const riff = (type: string, content: Part) => join(type, big(content.length).reverse(), content, "\0".repeat(content.length % 2));
const webp = (flags: string, ...rest: Part[]) =>
  riff("RIFF", join("WEBP", riff("VP8X", flags), riff("ICCP", "P3"), riff("VP8 ", "pixel"), ...rest));
export const WEBP = {
  taken: join(webp("\x2c", riff("EXIF", EXIF), riff("XMP ", XMP)), PLACE),
  cleaned: webp("\x28", riff("EXIF", ORIENTATION)),
};

function heic(exif: Part, xmp: Part, unused: Part, prefix = "Exif\0\0") {
  const items = Object.entries({ Exif: join(big(prefix.length), prefix, exif), hvc1: "pixels", mime: xmp });
  const contents = items.map(([, content]) => content);
  const types = items.map(([type], id) => box("infe", hex("02000000"), big(id, 2), big(0, 2), type));
  const head = (base: number) => {
    const places = contents.map(({ length }, id) =>
      join(big(id, 2), hex("0000 0000 0001"), big(base + join(...contents.slice(0, id)).length), big(length)),
    );
    return join(
      box("ftyp", "heic\0\0\0\0mif1"),
      box("meta", big(0), box("iinf", big(3, 6), ...types), box("iloc", hex("01000000 4400 0003"), ...places)),
    );
  };
  return join(head(head(0).length + 8), box("mdat", ...contents, unused));
}
const EMPTY_XMP = '<x:xmpmeta xmlns:x="adobe:ns:meta/"/>';
/** Xiaomi's phones begin the item with the header of a JPEG's segment. */
const SEGMENT_HEADER = "\xff\xe1\0\0Exif\0\0";
export const OFFSET_HEIC = {
  taken: heic(EXIF, EMPTY_XMP, "", SEGMENT_HEADER),
  cleaned: heic(Buffer.concat([ORIENTATION], SEGMENT_HEADER.length + EXIF.length - 6), EMPTY_XMP, ""),
};
export const HEIC = {
  taken: join(heic(EXIF, XMP, PLACE), box("mpvd", MOVIE)),
  cleaned: heic(Buffer.concat([ORIENTATION], EXIF.length), EMPTY_XMP.padEnd(XMP.length), Buffer.alloc(PLACE.length)),
};
