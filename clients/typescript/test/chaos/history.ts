/** The records that the checker judges. A page is one load of a tab: `ann2.3` is the third load of Ann's second tab. */
import type { Item } from "../../src/wire/protocol.js";

/** A message that a user wrote, and the user's later changes. Every text is unique. */
export interface Written {
  readonly id: string;
  readonly room: string;
  readonly user: string;
  readonly page: string;
  readonly text: string;
  readonly fileBytes?: number | undefined;
  /** In the order of the calls. `replaces` is the text that the editing page showed. */
  readonly edits: { readonly page: string; readonly text: string; readonly replaces: string }[];
  /** Its page ended right after the call, perhaps before the message was saved. */
  mayBeLost?: true;
  isRedacted?: true;
  /** `discard` answered true. */
  isDiscarded?: true;
}

/** A stored message in a window. `text` is null after a redaction. */
export interface Shown {
  readonly id: string;
  readonly offset: number;
  readonly text: string | null;
}

/** A page began to show a message, or changed its text or its place. */
export interface Sighting extends Shown {
  readonly page: string;
  readonly user: string;
  readonly room: string;
  /** The offset of the stored message above it. */
  readonly previous: number | undefined;
}

export interface RoomView {
  readonly room: string;
  readonly status: string;
  /** The newest stored messages. */
  readonly messages: readonly Shown[];
  /** The text in the inbox's line. */
  readonly preview: string | null;
  /** The users in presence, sorted. */
  readonly present: readonly string[];
}

/** The present state of a page. */
export interface View {
  readonly page: string;
  /** Only for reports. */
  readonly connection: string;
  readonly rooms: readonly RoomView[];
  readonly outbox: readonly { readonly state: string; readonly ref?: string | undefined; readonly description: string }[];
}

/** All items of each room. */
export type Logs = Readonly<Record<string, readonly Item[]>>;

export interface History {
  /** In the order of the calls. */
  readonly written: Written[];
  /** In the order in which each page saw them. */
  readonly sightings: Sighting[];
  logs: Logs;
  /** Of the pages that run. */
  views: readonly View[];
}

/** Numbered lines, so that a part at a wrong offset shows. */
export function fileContent(text: string, bytes: number): string {
  let content = "";
  while (content.length < bytes) content += `${text} ${content.length}\n`;
  return content.slice(0, bytes);
}
