/** What the tabs of one user tell each other. */

import type { Json } from "../types/values.js";
import type { Group } from "./group.js";

/** A stored group and the offset of its first message. */
export type Stored = readonly [group: Group, offset: number];

/** What tabs tell each other because the disk does not have it. None of it adds a group or changes its content. */
export interface QueueNews {
  stored?: readonly Stored[];
  sending?: readonly string[];
  paused?: readonly string[];
  /** How far each file of a group is uploaded. */
  progress?: readonly [id: string, files: readonly number[]];
  /** An attempt that the disk has refused to record. */
  attempt?: readonly [ids: readonly string[], tried: number];
  /** For the writers of streams; see `Transaction`. */
  gaps?: readonly string[];
  withdrawn?: readonly string[];
}

/** What the room's app answered to the first message of groups, by id. `undefined`: the reply was lost. */
export type Answers = readonly (readonly [id: string, answer: Json | undefined])[];

export interface News extends QueueNews {
  /** A new read position. */
  read?: readonly [room: string, offset: number, life?: string | undefined];
  answers?: Answers;
  /** The user's data was deleted. */
  wiped?: true;
}
