/** The code that a text chat does not need at its start. The client gets it from its entry point: `index.ts`, or `lazy.ts`. */

import type { FileCode } from "../files/index.js";
import type { Consume } from "../sync/consumer.js";

export interface Extras {
  /** Called when the client has connected. */
  readonly preload?: () => void;
  /** Whether the last try to load `files` has failed. */
  readonly lacksFiles?: () => boolean;
  readonly files: FileCode;
  readonly consume: Consume;
}
