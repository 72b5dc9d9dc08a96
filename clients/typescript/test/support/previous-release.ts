/** The fixtures of the previous release (docs/testing.md). */
import { join } from "node:path";

export const PREVIOUS_RELEASE = join(import.meta.dirname, "../../../../chaos-tests/tests/releases/d685c47");
export const PREVIOUS_BUNDLE = join(PREVIOUS_RELEASE, "npm/client.js");
