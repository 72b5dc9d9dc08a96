/** The command `push`. */
import { parseArgs } from "node:util";

import { startSender } from "./server.js";
import { readSettings } from "./settings.js";

export const PUSH_USAGE = `Usage: npx @roomkeeper/backend push FILE

Sends push notifications for a backend in any language, until Ctrl-C.

  FILE  The settings, in JSON: see "Push from any language" in the manual`;

/** Returns the exit code. */
export async function runPush(args: string[]): Promise<number> {
  const [file, ...extra] = parseArgs({ args, allowPositionals: true }).positionals;
  if (!file || extra.length > 0) throw new Error(`expected one file\n\n${PUSH_USAGE}`);
  const sender = await startSender(readSettings(file), ({ message }) => console.error(`${new Date().toISOString()} ${message}`));
  const stopped = new Promise((resolve) => process.once("SIGINT", resolve).once("SIGTERM", resolve));
  console.log(`Ready: ${sender.url}`);
  await stopped;
  await sender.close();
  return 0;
}
