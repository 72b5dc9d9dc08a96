/** Removing the metadata of pictures. */
import { describe, expect, it } from "vitest";
import { toInputs } from "../src/files/inputs.js";
import { reduceExif } from "../src/files/metadata/exif.js";
import { inspect, mayKeepLocation } from "../src/files/metadata/index.js";
import { HEIC, hex, JPEG, MOVIE, PLACE, PNG, WEBP } from "./support/photos.js";

async function send(bytes: Uint8Array<ArrayBuffer>) {
  const { blob, ...rest } = await inspect(new Blob([bytes]), false);
  return { ...rest, bytes: Buffer.from(await blob.arrayBuffer()) };
}

describe.each(Object.entries({ jpeg: JPEG, png: PNG, webp: WEBP, heic: HEIC }))("%s", (format, { taken, cleaned }) => {
  it("keeps only pixels, colours and orientation", async () => {
    expect(await send(taken)).toEqual({ type: `image/${format}`, location: "none", bytes: cleaned });
  });

  it("is not copied if it is clean", async () => {
    const blob = new Blob([cleaned]);
    expect((await inspect(blob, false)).blob).toBe(blob);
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
  ["an original", { data: JPEG.taken, original: true }, true],
  ["a video", { data: MOVIE }, true],
  ["a raw photo", { data: Buffer.from("II*\0") }, true],
  ["a damaged photo", { data: HEIC.taken.subarray(0, 60) }, true],
  ["an unknown kind of picture", { data: Buffer.from(PLACE), type: "image/x-new" }, true],
])("the application can tell whether %s may keep its location", async (_, file, expected) => {
  expect(await mayKeepLocation(toInputs({ files: [{ name: "file", ...file }] })[0]!)).toBe(expected);
});
