/** The course of a run. main.ts starts this script, with the cluster's authority among the trusted ones. */
import { Backend } from "./backend.js";
import { findCapacity } from "./capacity.js";
import { Cluster, type Founding } from "./cluster.js";
import { Company } from "./company.js";
import { measureKill, measureRollout } from "./faults.js";
import { measureMessages } from "./messages.js";
import { measureOpening, measureReopening } from "./opening.js";
import type { Options } from "./options.js";
import { fail, note } from "./report.js";
import { loadSdk } from "./user.js";

const { options, founding }: { options: Options; founding: Founding } = JSON.parse(process.argv[2]!);
const cluster = new Cluster(options, founding);

try {
  await cluster.start();
  note(`the nodes have the pids ${cluster.nodes.map((node) => node.pid).join()}`);
  const company = new Company(options, cluster, new Backend(cluster), await loadSdk(options.sdk, cluster.nodes[0]!.url));
  await company.createRooms(options.users);
  if (options.phases.includes("reopen") || options.phases.includes("messages")) {
    const rest = await measureOpening(company);
    if (options.phases.includes("reopen")) await measureReopening(company, rest);
    if (options.phases.includes("messages")) await measureMessages(company);
  }
  // It precedes the faults, because the nodes move users for ten minutes after a restart.
  if (options.phases.includes("capacity")) await findCapacity(company);
  if (options.phases.includes("kill")) await measureKill(company);
  if (options.phases.includes("rollout")) await measureRollout(company);
  cluster.checkRunning();
} catch (error) {
  process.exitCode = fail(error);
  console.error(cluster.nodes.flatMap((node) => node.logTail()).join("\n"));
}
// An instrumented node writes its profile only when it exits by itself.
const signal = process.env["LLVM_PROFILE_FILE"] === undefined ? "SIGKILL" : "SIGTERM";
await Promise.all(cluster.nodes.map((node) => node.stop(signal)));
process.exit();
