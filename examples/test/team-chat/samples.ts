/** Files and texts for the browser tests. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";

import { TEXT_MAX } from "../../team-chat/app/model.js";
import { repository } from "../support/program.js";

export interface Sample {
  name: string;
  mimeType: string;
  buffer: Buffer;
}

/** The photo's description in EXIF. */
export const METADATA = "Taken at 12 Harbour Street";

const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(" ", ""), "hex");

/** A JPEG segment that holds METADATA, and asks for a quarter turn clockwise. */
function exifSegment(): Buffer {
  const description = Buffer.from(`${METADATA}\0`);
  const content = Buffer.concat([
    Buffer.from("Exif\0\0"),
    // Big-endian TIFF, with a directory of two entries at byte 8.
    hex("4d4d 002a 00000008 0002"),
    // ImageDescription, at byte 38.
    hex(`010e 0002 ${description.length.toString(16).padStart(8, "0")} 00000026`),
    // Orientation 6, and no further directory.
    hex("0112 0003 00000001 00060000 00000000"),
    description,
  ]);
  const header = hex("ffe1 0000");
  header.writeUInt16BE(content.length + 2, 2);
  return Buffer.concat([header, content]);
}

/** A camera's photo, stored on its side as 1600 × 1200 pixels. Upright, it has a blue sky above green land. */
export async function takePhoto(page: Page, name: string): Promise<Sample> {
  const address = await page.evaluate(() => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 1600, height: 1200 });
    const context = canvas.getContext("2d")!;
    context.fillStyle = "#4090e0";
    context.fillRect(0, 0, 1000, 1200);
    context.fillStyle = "#40a050";
    context.fillRect(1000, 0, 600, 1200);
    return canvas.toDataURL("image/jpeg");
  });
  const jpeg = Buffer.from(address.split(",")[1]!, "base64");
  return { name, mimeType: "image/jpeg", buffer: Buffer.concat([jpeg.subarray(0, 2), exifSegment(), jpeg.subarray(2)]) };
}

/** What a copy of that photo shows in its top right and bottom left corners. Each other rotation differs in one of them. */
export function cornersOf(page: Page, photo: Buffer): Promise<string[]> {
  return page.evaluate(async (bytes) => {
    const context = new OffscreenCanvas(10, 10).getContext("2d")!;
    context.drawImage(await createImageBitmap(new Blob([new Uint8Array(bytes)])), 0, 0, 10, 10);
    const pixels = [context.getImageData(9, 0, 1, 1), context.getImageData(0, 9, 1, 1)];
    return pixels.map(({ data: [, green, blue] }) => (blue! > green! ? "sky" : "land"));
  }, Array.from(photo));
}

/** One second of silence: 8,000 samples of 8 bits, in one channel. */
export const RECORDING: Sample = {
  name: "memo.wav",
  mimeType: "audio/wav",
  buffer: Buffer.concat([
    Buffer.from("RIFF"),
    hex("641f0000"),
    Buffer.from("WAVEfmt "),
    hex("10000000 0100 0100 401f0000 401f0000 0100 0800"),
    Buffer.from("data"),
    hex("401f0000"),
    Buffer.alloc(8000, 128),
  ]),
};

/** If it opens as a page, it writes "script ran" to the console. */
export const SCRIPTED_SVG: Sample = {
  name: "drawing.svg",
  mimeType: "image/svg+xml",
  buffer: Buffer.from('<svg xmlns="http://www.w3.org/2000/svg"><script>console.log("script ran")</script></svg>'),
};

/** The messages of the IRC log that CHAT_LOG names, each as `nick: text`. */
export function readLog(): string[] {
  const path = process.env["CHAT_LOG"] ?? join(repository, "examples/logs/ubuntu-2008-04-20.txt");
  const lines = [...readFileSync(path, "utf8").matchAll(/^\[\d\d:\d\d\] <(.+?)> (.+)$/gm)];
  if (lines.length === 0) throw new Error(`CHAT_LOG: ${path} has no lines of the form "[12:34] <nick> text"`);
  return lines.map(([, nick, text]) => `${nick}: ${text}`.slice(0, TEXT_MAX));
}

/** The first long word that only one message contains, after the first quarter of the messages. */
export function rareWord(texts: string[]): { word: string; index: number } {
  const folded = texts.map((text) => text.toLowerCase());
  for (let index = texts.length >> 2; index < texts.length; index++) {
    const words = texts[index]!.match(/(?<= )[a-z]{8,20}(?= )/g) ?? [];
    const word = words.find((word) => folded.filter((text) => text.includes(word)).length === 1);
    if (word) return { word, index };
  }
  throw new Error("CHAT_LOG: no word of 8 to 20 letters is in exactly one message; name a longer log");
}
