/**
 * The load of real users: one run on one binary. The program `comparison` repeats it in turns, and prints the table.
 *
 * Node.js learns further authorities only when it starts. So this process runs `roomkeeper init`, and leaves the rest to run.ts.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { END_WITH_PARENT } from "../../../launcher.js";
import { found } from "./cluster.js";
import { HEAP_FLAGS } from "./driver.js";
import { measureEjabberd } from "./ejabberd/messages.js";
import { HELP, parseOptions } from "./options.js";
import { fail } from "./report.js";

async function main(args: string[]): Promise<number> {
  if (args.includes("--help")) {
    console.error(HELP);
    return 0;
  }
  const options = parseOptions(args);
  mkdirSync(options.data, { recursive: true });
  const folder = mkdtempSync(join(options.data, "users-"));
  try {
    if (options.ejabberd !== undefined) {
      if (options.phases.includes("messages")) await measureEjabberd(options, options.ejabberd, folder);
      return 0;
    }
    const { authority, founding } = await found(options, folder);
    const script = join(import.meta.dirname, "run.js");
    const run = spawn("setpriv", [...END_WITH_PARENT, process.execPath, ...HEAP_FLAGS, script, JSON.stringify({ options, founding })], {
      stdio: "inherit",
      env: { ...process.env, NODE_EXTRA_CA_CERTS: authority },
    });
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => run.kill());
    await once(run, "exit");
    return run.exitCode ?? 1;
  } finally {
    // The kernel may still be ending the nodes.
    rmSync(folder, { recursive: true, maxRetries: 10 });
  }
}

process.exitCode = await main(process.argv.slice(2)).catch(fail);
