#!/usr/bin/env node
/** The package's program. */
import { DEV_USAGE, runDev } from "./dev.js";
import { PUSH_USAGE, runPush } from "./sender/main.js";

const USAGE = `${DEV_USAGE}\n\n${PUSH_USAGE}`;

/** Returns the exit code. */
async function main(args: string[]): Promise<number> {
  if (args.includes("--help") || args.includes("-h")) {
    console.log(USAGE);
    return 0;
  }
  const [command, ...rest] = args;
  if (command === "dev") return runDev(rest);
  if (command === "push") return runPush(rest);
  throw new Error(`expected \`dev\` or \`push\`\n\n${USAGE}`);
}

process.exitCode = await main(process.argv.slice(2)).catch((error: NodeJS.ErrnoException) => {
  const isMissing = error.code === "ENOENT" && error.syscall === "spawn roomkeeper";
  console.error(`error: ${isMissing ? "the program `roomkeeper` is not on the PATH" : error.message}`);
  return 1;
});
