/**
 * MP4, MOV and M4A are nested boxes: a big-endian length (4 bytes), a type (4), and content. The length 1 means that the real one follows
 * in 8 bytes, and 0 that the box ends with its parent. A box with a location becomes a `free` one with zeros, so the offsets of the frames
 * stay valid. Only headers and metadata are read. The Rust and Python SDKs have the same rules, and clients/media tests all three.
 */
import { contentOf } from "../../outbox/bytes.js";
import type { FileData, Files } from "../../platform/files.js";
import { ascii, type Bytes, textAt, viewOf } from "./binary.js";

/** Canon's raw photos and animated pictures have the same boxes. */
export const MOVIE = /^(.{4}(ftyp(?!crx |(.{4})*(avis|msf1))|moov|mdat)|\0{3}.wide)/s;
/** A scan gives up beyond this many boxes. A recording has about 50, and two more for each fragment. */
const BOXES_MAX = 16_384;
/** How much metadata a scan searches in all. */
const SEARCH_BYTES_MAX = 16 * 2 ** 20;
/** Content is turned into text, and replaced with zeros, in pieces of this size. */
const PIECE_BYTES = 2 ** 14;

const LOCATIONS = [
  "\xa9xyz",
  "loci\0\0\0\0",
  // The keys of ffmpeg and of Apple.
  "mdtalocation",
  ".location",
  // XMP, and Sony's XML.
  "Latitude",
  "GPSCoordinates",
  // The pointer to the GPS directory in the EXIF of a cover.
  "\x88\x25\0\x04\0\0\0\x01",
  "\x25\x88\x04\0\x01\0\0\0",
  // A dashcam's log.
  "$GPRMC",
  "$GNRMC",
];
/** These match the type of a box's parent, a slash, and its own type. `file` is the parent of the outermost boxes. */
const SEARCHED = /^udta\/(\xa9(?!xyz)|name|titl|auth|cprt|kind|chpl|XMP_)|\/(meta|free|skip)$|trak\/uuid/;
/** Cameras keep coordinates in boxes of their own design. */
const ERASED = /^udta|(file|moov)\/uuid/;
const ENTERED = /file\/moov|moov\/trak|trak\/mdia|mdia\/minf|minf\/stbl|udta$/;
const UNKNOWN = /^file\/(?!ftyp|mdat|wide|moof|mfra|sidx|styp)|^moov\/(?!mvhd|iods|mvex)/;

/** Offsets in the file. `end` is exclusive. */
interface Box {
  readonly start: number;
  readonly content: number;
  readonly end: number;
}

/** The result consists of slices of `movie`, so it needs no memory for the frames. It is `movie` itself if nothing was erased. */
export async function cleanMovie(movie: FileData, files: Files): Promise<{ blob: FileData; mayKeepLocation: boolean }> {
  const scan = new Scan(movie);
  await scan.walk("file", 0, movie.size);
  const mayKeepLocation = scan.isIncomplete || !scan.hasIndex;
  if (scan.erased.length === 0) return { blob: movie, mayKeepLocation };
  const zeros = files.create([new Uint8Array(PIECE_BYTES)]);
  const parts: (FileData | Bytes)[] = [];
  let kept = 0;
  for (const { start, content, end } of scan.erased) {
    parts.push(movie.slice(kept, start + 4), ascii("free"), movie.slice(start + 8, content));
    for (let at = content; at < end; at += PIECE_BYTES) parts.push(zeros.slice(0, end - at));
    kept = end;
  }
  return { blob: files.create([...parts, movie.slice(kept, movie.size)], movie.type), mayKeepLocation };
}

class Scan {
  /** In the order of the file. */
  readonly erased: Box[] = [];
  hasIndex = false;
  isIncomplete = false;
  #boxes = 0;
  #searchedBytes = 0;
  /** Whether the current track has pictures, sound or time codes. */
  #isPlainTrack = false;

  constructor(private readonly movie: FileData) {}

  async walk(parent: string, from: number, end: number): Promise<void> {
    // QuickTime ends some lists with four zeros.
    for (let start = from; end - start >= 8;) {
      const header = await this.#read(start, Math.min(start + 16, end));
      const view = viewOf(header);
      const isLong = view.getUint32(0) === 1 && header.length === 16;
      const length = isLong ? view.getUint32(8) * 2 ** 32 + view.getUint32(12) : view.getUint32(0) || end - start;
      const headerBytes = isLong ? 16 : 8;
      if (++this.#boxes > BOXES_MAX || length < headerBytes) {
        this.isIncomplete = true;
        return;
      }
      this.isIncomplete ||= start + length > end;
      await this.#visit(`${parent}/${textAt(header, 4)}`, { start, content: start + headerBytes, end: Math.min(start + length, end) });
      start += length;
    }
  }

  async #visit(path: string, box: Box): Promise<void> {
    if (SEARCHED.test(path)) {
      if (hasLocation(await this.#readContent(box))) this.erased.push(box);
    } else if (ERASED.test(path)) {
      this.erased.push(box);
    } else if (ENTERED.test(path)) {
      this.hasIndex ||= path === "file/moov";
      await this.walk(path.slice(5), box.content, box.end);
    } else if (path === "mdia/hdlr") {
      this.#isPlainTrack = /^.{8}(vide|soun|tmcd)/s.test(await this.#readContent(box));
    } else if (path === "stbl/stsd" && !this.#isPlainTrack) {
      // Any other track may record a route. Only Apple's format names what it records.
      const formats = await this.#readContent(box);
      this.isIncomplete ||= hasLocation(formats) || !formats.startsWith("mebx", 12);
    } else this.isIncomplete ||= UNKNOWN.test(path);
  }

  /** One character for each byte. */
  async #readContent({ content, end }: Box): Promise<string> {
    if (this.#searchedBytes + end - content > SEARCH_BYTES_MAX) {
      this.isIncomplete = true;
      return "";
    }
    this.#searchedBytes += end - content;
    const bytes = await this.#read(content, end);
    let text = "";
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) text += textAt(bytes, at, PIECE_BYTES);
    return text;
  }

  async #read(start: number, end: number): Promise<Bytes> {
    return new Uint8Array(await contentOf(this.movie.slice(start, end)));
  }
}

function hasLocation(content: string): boolean {
  return LOCATIONS.some((signature) => content.includes(signature));
}
