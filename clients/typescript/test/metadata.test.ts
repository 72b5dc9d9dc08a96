/** Removing the metadata of pictures, and the location of recordings. */
import { readdirSync, readFileSync } from "node:fs";
import { describe, expect, it, vi } from "vitest";
import { reduceExif } from "../src/files/metadata/exif.js";
import { inspect } from "../src/files/metadata/index.js";
import { createClient } from "../src/index.js";
import { blobFiles } from "../src/web/files.js";
import { measure } from "../src/web/pictures.js";
import { frame, HEIC, hex, JPEG, MOVIE, MULTI_PICTURE, OFFSET_HEIC, PLACE, PNG, WEBP, WITH_PLACE } from "./support/photos.js";

const FILES = blobFiles(measure);

async function send(bytes: Uint8Array<ArrayBuffer>) {
  const { blob, ...rest } = await inspect(new Blob([bytes]), false, FILES);
  return { ...rest, bytes: Buffer.from(await blob.arrayBuffer()) };
}

describe("the samples of all SDKs", () => {
  const sample = (path: string) => new URL(`../../media/${path}`, import.meta.url);

  it.each(readdirSync(sample("taken")))("%s is sent as expected", async (name) => {
    const expected = sample(`${name.startsWith("photo.") ? "stripped" : "overwritten"}/${name}`);
    const { location, bytes } = await send(readFileSync(sample(`taken/${name}`)));
    expect(location).toBe(name.startsWith("may-keep-") ? "possible" : "none");
    expect(bytes.equals(readFileSync(expected))).toBe(true);
  });

  it("a video is not copied if it has no location, or is sent as the original", async () => {
    const clean = new Blob([readFileSync(sample("taken/no-location.mp4"))]);
    expect((await inspect(clean, false, FILES)).blob).toBe(clean);
    const original = new Blob([readFileSync(sample("taken/android.mp4"))]);
    expect((await inspect(original, true, FILES)).blob).toBe(original);
  });
});

it("a video keeps its size, wherever it is truncated or damaged", async () => {
  for (let at = 0; at < MOVIE.length; at++) {
    for (const damaged of [MOVIE.subarray(0, at), MOVIE.with(at, 0), MOVIE.with(at, 1), MOVIE.with(at, 255)]) {
      expect((await send(damaged)).bytes.length).toBe(damaged.length);
    }
  }
});

it("does not read the frames of a video", async () => {
  const frames = Array<Blob>(64).fill(new Blob([new Uint8Array(2 ** 20)]));
  const video = new Blob([hex("00000001 6d646174 0000000004000010"), ...frames, MOVIE]);
  const read = vi.spyOn(Blob.prototype, "arrayBuffer");
  const { blob, location } = await inspect(video, false, FILES);
  const readBytes = (read.mock.contexts as Blob[]).reduce((sum, { size }) => sum + size, 0);
  read.mockRestore();
  expect(readBytes).toBeLessThan(1_000);
  expect([location, blob.size]).toEqual(["none", video.size]);
  expect(Buffer.from(await blob.slice(blob.size - MOVIE.length, blob.size).arrayBuffer()).includes(PLACE)).toBe(false);
});

it("finds a HEIC's EXIF at the offset that its item states", async () => {
  expect((await send(OFFSET_HEIC.taken)).bytes).toEqual(OFFSET_HEIC.cleaned);
});

describe.each(Object.entries({ jpeg: JPEG, png: PNG, webp: WEBP, heic: HEIC }))("%s", (format, { taken, cleaned }) => {
  it("keeps only pixels, colours and orientation", async () => {
    expect(await send(taken)).toEqual({ type: `image/${format}`, location: "none", bytes: cleaned });
  });

  it("is not copied if it is clean", async () => {
    const blob = new Blob([cleaned]);
    expect((await inspect(blob, false, FILES)).blob).toBe(blob);
  });

  it("loses its location and keeps its pixels, wherever it is truncated", async () => {
    // A thumbnail may precede the profile.
    const pixelsEnd = taken.indexOf("pix", taken.indexOf("P3") + 1) + 4;
    for (let length = 0; length < taken.length; length++) {
      const { bytes } = await send(taken.subarray(0, length));
      expect(bytes.includes(PLACE), `${length} bytes`).toBe(false);
      if (length >= pixelsEnd) expect(bytes.includes("pix"), `${length} bytes`).toBe(true);
    }
  });

  it("neither fails nor grows, whichever byte is damaged", async () => {
    for (let at = 0; at < taken.length; at++) {
      for (const value of [0, 255]) expect((await send(taken.with(at, value))).bytes.length).toBeLessThanOrEqual(taken.length);
    }
  });
});

it("a WebP loses the chunk that ImageMagick 6 names XMP\\0", async () => {
  const taken = Buffer.from(WEBP.taken.toString("latin1").replace("XMP ", "XMP\0"), "latin1");
  expect(await send(taken)).toEqual({ type: "image/webp", location: "none", bytes: WEBP.cleaned });
});

it.each([
  ["two frames", [frame(320), frame(320)]],
  ["padding", [frame(320), hex("0000ff"), frame(320), hex("00")]],
  ["EXIF in each frame", [frame(320, WITH_PLACE), frame(320, WITH_PLACE), frame(320, WITH_PLACE)]],
  ["a truncated frame", [frame(320), frame(320), frame(320).subarray(0, 8)]],
  ["a later change of size", [frame(320), frame(320), frame(320), frame(640)]],
])("a Motion JPEG video with %s is sent whole", async (_, parts) => {
  const bytes = Buffer.concat(parts);
  expect(await send(bytes)).toMatchObject({ location: "possible", bytes });
});

it.each([
  ["a preview", [frame(320), frame(160, WITH_PLACE)]],
  ["a stereo pair", [frame(320, MULTI_PICTURE), frame(320, WITH_PLACE)]],
  ["an original and a depth map", [frame(320), frame(320, WITH_PLACE), frame(160)]],
  ["originals in a maker's trailer", [frame(320), Buffer.from("Shot_1"), frame(320, WITH_PLACE), frame(320)]],
])("a photo with %s is not taken for a video", async (_, parts) => {
  expect(await send(Buffer.concat(parts))).toMatchObject({ location: "none", bytes: frame(320) });
});

it("a camera's little-endian EXIF keeps Adobe RGB", () => {
  const exif = (start: string, second: string, third: string) =>
    hex(
      `49492a0008000000 ${start} 6987040001000000${second}000000 00000000 0200 01a0030001000000ffff0000 05a0040001000000${third}000000 00000000 0100 010002000400000052303300 00000000`,
    );
  expect(Buffer.from(reduceExif(exif("0200 0f0102000400000041424300", "26", "44"))!)).toEqual(exif("0100", "1a", "38"));
});

it.each([
  ["a photo", { data: HEIC.taken }, false],
  ["a text", { data: Buffer.from(PLACE) }, false],
  ["a GIF", { data: Buffer.from("GIF89a") }, false],
  ["a GIF with a position", { data: Buffer.from("GIF89a exif:GPSLatitude") }, true],
  ["a GIF with a geotag", { data: Buffer.from("GIF89a geo:lat=48.8") }, true],
  ["a JPEG 2000", { data: hex("0000000c 6a502020 0d0a870a") }, true],
  ["an original", { data: JPEG.taken, original: true }, true],
  ["a video", { data: MOVIE }, false],
  ["an original video", { data: MOVIE, original: true }, true],
  ["a truncated video", { data: MOVIE.subarray(0, -1) }, true],
  ["a raw photo in boxes", { data: Buffer.from(MOVIE.toString("latin1").replace("mp42", "crx "), "latin1") }, true],
  ["a raw photo", { data: Buffer.from("II*\0") }, true],
  ["a damaged photo", { data: HEIC.taken.subarray(0, 60) }, true],
  ["an unknown kind of picture", { data: Buffer.from(PLACE), type: "image/x-new" }, true],
])("the application can tell whether %s may keep its location", async (_, file, expected) => {
  const client = createClient({ url: "http://127.0.0.1:1", connect: false });
  expect(await client.mayKeepLocation({ name: "file", ...file })).toBe(expected);
  await client.close();
});
