/** What it costs to open the app, and the memory that a user then takes. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Company } from "./company.js";
import { beyond, reportCosts } from "./costs.js";
import { type Counts, count, describeFrames, wireTotals } from "./counts.js";
import { measureIdling } from "./idling.js";
import { perform } from "./pace.js";
import { note, report } from "./report.js";
import type { User } from "./user.js";
import { sum } from "./util.js";

const REOPENINGS_MAX = 100;
const REOPENING_EVERY_MS = 50;
/** The nodes end the subscriptions of closed apps in this time. */
const CLOSING_MS = 2_500;

/**
 * All users open the app on a new device, and then idle. Only the second half's openings count, because the first half also fills
 * caches and opens the streams between nodes. Returns the counts of the cluster at rest.
 */
export async function measureOpening(company: Company): Promise<Counts> {
  const { cluster, users, options } = company;
  const memoryKib = (): number => sum(cluster.nodes.map((node) => node.memoryKib()));
  const half = options.users / 2;
  await company.resize(half);
  const before = { kib: memoryKib(), unflushed: await cluster.sumUnflushedBytes() };
  const opening = await count(company, () => company.resize(options.users));
  report("Memory of a user, KiB", (memoryKib() - before.kib) / half);
  if ((await cluster.sumUnflushedBytes()) < before.unflushed) note("WARNING: a flush has freed memory, so a user's figure is too low");
  const reportNew = describeOpening("Opening on a new device", users.slice(half), opening);
  const rest = await measureIdling(company, users.slice(0, half));
  reportNew(rest);
  return rest;
}

export async function measureReopening(company: Company, rest: Counts): Promise<void> {
  const { users, options } = company;
  const staying = Math.max(0, users.length - REOPENINGS_MAX);
  await company.resize(staying);
  await sleep(CLOSING_MS);
  const counts = await count(company, async () => {
    await perform({ slotMs: REOPENING_EVERY_MS, isOver: () => users.length === options.users }, () => [() => company.addUser()]);
    await company.rest();
  });
  describeOpening("Opening again with nothing new", users.slice(staying), counts)(rest);
}

/** Notes the users' frames now. The returned function reports the costs, given the counts at rest. */
function describeOpening(title: string, users: readonly User[], counts: Counts): (rest: Counts) => void {
  note(`${title}: frames of each user: ${describeFrames(users, new Map(), users.length)}`);
  const totals = wireTotals(users);
  return (rest) => {
    reportCosts(title, { ...beyond(counts, rest), ...totals }, users.length);
    report(`${title}: kB of HTTP responses`, counts.httpBytes / users.length / 1_000);
  };
}
