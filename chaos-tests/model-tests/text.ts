/** Unique texts, which a search finds wherever they are copied. */
import { createHash } from "node:crypto";

/** The number of the step that wrote it, and 24 characters that look random: `step7_…`. */
export type Text = `step${number}_${string}`;

export function textOf(step: number): Text {
  return `step${step}_${createHash("sha256").update(String(step)).digest("base64url").slice(0, 24)}`;
}

/** A further text of a step. `index` starts at 1. */
export function extraTextOf(step: number, index: number): Text {
  return textOf(1_000 * index + step);
}

/** The texts in a string or a JSON value, in order and with repeats. */
export function textsIn(value: unknown): Text[] {
  return (JSON.stringify(value ?? null).match(/step\d+_[\w-]{24}/g) ?? []) as Text[];
}

/**
 * Searches a file that may be compressed with LZ4. LZ4 only replaces repeats, so a block's first copy of the random characters stays
 * literal. Any third of them counts, in case a few repeat by chance.
 */
export function fileContains(file: Buffer, text: string): boolean {
  const thirds = text.slice(-24).match(/.{8}/g)!;
  return thirds.some((third) => file.includes(third));
}

/** Hides a text from searches. The app reverses it again, so that only its timer or row has the text, and the event does not. */
export function reversed(text: Text): string {
  return [...text].reverse().join("");
}
