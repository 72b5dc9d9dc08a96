/** What expo-file-system and expo-image-manipulator do outside JavaScript. */
import { constants, copyFileSync, existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { PLACE } from "../../support/photos.js";
import { installed } from "../project.js";

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** The members of `sharp` that the tests use. */
interface Image {
  autoOrient(): Image;
  resize(size: Size): Image;
  withExif(directories: Record<string, Record<string, string>>): Image;
  jpeg(): Image;
  metadata(): Promise<{ autoOrient: Size }>;
  toBuffer(): Promise<Buffer>;
}

function sharp(input: string | Buffer): Image {
  return installed<(input: string | Buffer) => Image>("sharp")(input);
}

/** A real JPEG of 1200 × 900 pixels, with a location. */
export function takePhoto(): Promise<Buffer> {
  const scene = `<svg width="1200" height="900"><rect width="1200" height="900" fill="skyblue"/>
    <circle cx="900" cy="220" r="110" fill="gold"/><path d="M0 900 380 330 680 700 860 520 1200 900" fill="seagreen"/></svg>`;
  return sharp(Buffer.from(scene))
    .withExif({ IFD3: { GPSMapDatum: PLACE, GPSLatitude: "51/1 30/1 0/1" } })
    .jpeg()
    .toBuffer();
}

export class Files {
  /** The most bytes that one call has read. */
  largestRead = 0;
  /** Makes copies fail as on a full disk. */
  isFull = false;
  #images = 0;

  constructor(private readonly home: string) {}

  /** Creates one of the app's folders, and returns its URI. */
  folder(name: string): string {
    mkdirSync(join(this.home, name), { recursive: true });
    return `${pathToFileURL(join(this.home, name))}/`;
  }

  exists(uri: string): boolean {
    return existsSync(new URL(uri));
  }

  /** Expo gives 0 for a file that is missing. */
  size(uri: string): number {
    return statSync(new URL(uri), { throwIfNoEntry: false })?.size ?? 0;
  }

  list(uri: string): string[] {
    return readdirSync(new URL(uri)).map((name) => pathToFileURL(join(fileURLToPath(uri), name)).href);
  }

  createDirectory(uri: string, { intermediates = false, idempotent = false }): void {
    if (!this.exists(uri)) mkdirSync(new URL(uri), { recursive: intermediates });
    else if (!idempotent) throw new Error(`${uri} exists already`);
  }

  copy(from: string, to: string, { overwrite = false }): void {
    if (this.isFull) throw new Error("write failed: ENOSPC (No space left on device)");
    copyFileSync(new URL(from), new URL(to), overwrite ? 0 : constants.COPYFILE_EXCL);
  }

  delete(uri: string): void {
    rmSync(new URL(uri), { recursive: true });
  }

  write(uri: string, bytes: Uint8Array): void {
    writeFileSync(new URL(uri), bytes);
  }

  async read(uri: string, position: number, length: number): Promise<Uint8Array> {
    const file = await open(new URL(uri));
    const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position).finally(() => file.close());
    this.largestRead = Math.max(this.largestRead, bytesRead);
    return buffer.subarray(0, bytesRead);
  }

  async measureImage(uri: string): Promise<Size> {
    return (await sharp(fileURLToPath(uri)).metadata()).autoOrient;
  }

  async saveImage(uri: string, size: Size): Promise<string> {
    const saved = `${this.folder("cache")}image-${++this.#images}.jpg`;
    this.write(saved, await sharp(fileURLToPath(uri)).autoOrient().resize(size).jpeg().toBuffer());
    return saved;
  }
}
