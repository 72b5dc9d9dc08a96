/** `demo.js roomkeeper dev …` runs that command, and the chat on its cluster. The cluster continues if the chat cannot start. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

import { startBackend } from "./backend.ts";

const [program = "roomkeeper", ...args] = process.argv.slice(2);
const dev = spawn(program, args, { stdio: ["inherit", "pipe", "inherit"] });

// This process ends after the nodes, so that their ports are free when the prompt returns.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => dev.kill(signal));
dev.on("close", (code) => process.exit(code ?? 1));

createInterface(dev.stdout).on("line", (line) => {
  console.log(line);
  const url = /^Ready: (\S+)$/.exec(line)?.[1];
  if (!url) return;
  // The nodes use at most the 83 ports from the first.
  startBackend(program, url, Number(new URL(url).port) + 90).catch((error: Error) => {
    console.error(`\nThe team chat did not start: ${error.message}`);
  });
});
