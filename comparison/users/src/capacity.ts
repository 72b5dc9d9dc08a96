/** Searches for the most users that the cluster carries. */
import { performance } from "node:perf_hooks";
import type { Company } from "./company.js";
import { note, report } from "./report.js";
import { everybodyWrites, write } from "./traffic.js";
import { percentile } from "./util.js";

const WINDOW_P99_MS_MAX = 250;
/** Nodes pause between the updates of an inbox line on purpose. */
const INBOX_P99_MS_MAX = 1_000;
const STEP = 1.25;

interface Trial {
  readonly isCarried: boolean;
  /** The share of the time in which this process was running users. Near 1, it was the limit. */
  readonly driverLoad: number;
}

/** Adds teams until the delays are too long, or removes teams until they are short enough. */
export async function findCapacity(company: Company): Promise<void> {
  const { team, users, usersMax } = company.options;
  const teamsMax = Math.floor(usersMax / team);
  let teams = users / team;
  let trial = await tryTeams(company, teams);
  let carried = trial.isCarried ? teams : 0;
  while (trial.isCarried && teams < teamsMax) {
    teams = Math.min(Math.ceil(teams * STEP), teamsMax);
    trial = await tryTeams(company, teams);
    if (trial.isCarried) carried = teams;
  }
  while (carried === 0 && teams > 1) {
    teams = Math.floor(teams / STEP);
    trial = await tryTeams(company, teams);
    if (trial.isCarried) carried = teams;
  }
  if (carried === teamsMax) note("WARNING: the search ended at --users-max, so the cluster may carry more");
  report(`Capacity: users at a p99 of ${WINDOW_P99_MS_MAX} ms`, carried * team);
  report("Capacity: busy time of the users' process in the last step, %", 100 * trial.driverLoad);
}

async function tryTeams(company: Company, teams: number): Promise<Trial> {
  const { team, durationMs } = company.options;
  await company.createRooms(teams * team);
  await company.resize(teams * team);
  const before = performance.eventLoopUtilization();
  const schedule = everybodyWrites(company, (ms) => ms >= durationMs);
  const { messages, windowMs, inboxMs } = await write(company, schedule);
  const windowP99 = percentile(windowMs, 99);
  const inboxP99 = percentile(inboxMs, 99);
  if (windowMs.length === 0) throw new Error("no message had a reader; raise --per-minute or the duration");
  note(`${teams * team} users, ${messages} messages: p99 ${Math.round(windowP99)} ms in open rooms, ${Math.round(inboxP99)} ms in inboxes`);
  return {
    isCarried: windowP99 <= WINDOW_P99_MS_MAX && inboxP99 <= INBOX_P99_MS_MAX,
    driverLoad: performance.eventLoopUtilization(before).utilization,
  };
}
