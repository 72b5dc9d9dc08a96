/** Searches for the most users that the cluster carries. */
import type { Company } from "./company.js";
import { collectGarbage } from "./driver.js";
import { note, report } from "./report.js";
import { everybodyWrites, write } from "./traffic.js";
import { percentile, sum } from "./util.js";

const WINDOW_P99_MS_MAX = 250;
/** Nodes pause between the updates of an inbox line on purpose. */
const INBOX_P99_MS_MAX = 1_000;
const STEP = 1.25;

interface Trial {
  readonly isCarried: boolean;
  readonly users: number;
  readonly driverPercent: number;
  /** Of one core. */
  readonly nodesPercent: number;
}

/** Adds teams until the delays are too long, or removes teams until they are short enough. */
export async function findCapacity(company: Company): Promise<void> {
  const { team, users, usersMax } = company.options;
  const teamsMax = Math.floor(usersMax / team);
  let teams = users / team;
  let trial = await tryTeams(company, teams);
  let carried = trial.isCarried ? teams : 0;
  /** The smallest size that was not carried, or else the largest that was tried. */
  let limit = trial;
  while (trial.isCarried && teams < teamsMax) {
    teams = Math.min(Math.ceil(teams * STEP), teamsMax);
    trial = await tryTeams(company, teams);
    limit = trial;
    if (trial.isCarried) carried = teams;
  }
  while (carried === 0 && teams > 1) {
    teams = Math.floor(teams / STEP);
    trial = await tryTeams(company, teams);
    if (trial.isCarried) carried = teams;
    else limit = trial;
  }
  if (carried === teamsMax) note("WARNING: the search ended at --users-max, so the cluster may carry more");
  report(`Capacity: users at a p99 of ${WINDOW_P99_MS_MAX} ms`, carried * team);
  report("Capacity, at the limit: users", limit.users);
  report("Capacity, at the limit: busy time of the users' process, %", limit.driverPercent);
  report("Capacity, at the limit: CPU of the nodes, % of a core", limit.nodesPercent);
}

async function tryTeams(company: Company, teams: number): Promise<Trial> {
  const { team, durationMs } = company.options;
  const users = teams * team;
  await company.createRooms(users);
  await company.resize(users);
  const schedule = everybodyWrites(company, (ms) => ms >= durationMs);
  const nodesCpuMs = (): number => sum(company.cluster.nodes.map((node) => node.cpuMs()));
  collectGarbage();
  const began = performance.now();
  const cpuMsBefore = nodesCpuMs();
  const { messages, windowMs, inboxMs, driverPercent } = await write(company, schedule);
  const nodesPercent = (100 * (nodesCpuMs() - cpuMsBefore)) / (performance.now() - began);
  if (windowMs.length === 0) throw new Error("no message had a reader; raise --per-minute or the duration");
  const windowP99 = percentile(windowMs, 99);
  const inboxP99 = percentile(inboxMs, 99);
  note(`${users} users, ${messages} messages: p99 ${Math.round(windowP99)} ms in open rooms, ${Math.round(inboxP99)} ms in inboxes`);
  return { isCarried: windowP99 <= WINDOW_P99_MS_MAX && inboxP99 <= INBOX_P99_MS_MAX, users, driverPercent, nodesPercent };
}
