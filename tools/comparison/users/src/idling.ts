/**
 * What an idle user costs. A heartbeat is several times cheaper on a full node than on a nearly empty one, because many then share each
 * wake-up. So one node's users repeat their heartbeats, until it gets as many as from the users of a node in docs/sizing.md.
 */
import type { Company } from "./company.js";
import { beyond } from "./costs.js";
import { type Counts, count, countAtRest, framesByKind, wireTotals } from "./counts.js";
import { startTimedPhase } from "./driver.js";
import { perform, steadyPace } from "./pace.js";
import { report } from "./report.js";
import type { User } from "./user.js";
import { sum, waitFor } from "./util.js";

const USERS_OF_A_FULL_NODE = 50_000;
/** An SDK's first heartbeat after a command may say more than the later ones. */
const SETTLING_HEARTBEATS = 2;
const TITLE = "Idle, per user and minute";

/** `sample` are those who have been idle for longest. Returns the counts of the cluster at rest. */
export async function measureIdling(company: Company, sample: readonly User[]): Promise<Counts> {
  await waitFor("the heartbeats to settle", () => sample.every(({ wire }) => wire.heartbeats.sinceCommand >= SETTLING_HEARTBEATS));
  const readSample = () => ({ ...wireTotals(sample), heartbeats: framesByKind(sample).get("heartbeat")! / 2 });
  const before = readSample();
  const rest = await countAtRest(company);
  await waitFor("a heartbeat", () => readSample().heartbeats >= before.heartbeats + 1);
  const after = readSample();
  report("At rest: users", company.users.length);
  report("At rest: nodes", company.cluster.nodes.length);
  report("At rest: CPU, % of a core", (100 * rest.cpuMs) / rest.ms);
  report("At rest: kB a second between nodes", rest.peerBytes / rest.ms);

  // Users who opened the app together also beat together, so the heartbeats of a short time would not tell their rate.
  const perMinute = (60_000 * sample.length) / sum(sample.map(({ wire }) => wire.heartbeats.gapMs));
  const minutes = (after.heartbeats - before.heartbeats) / perMinute;
  report(`${TITLE}: heartbeats`, perMinute);
  report(`${TITLE}: kB on sockets`, (after.socketBytes - before.socketBytes) / minutes / 1_000);
  await measureFullNode(company, sample, perMinute, rest);
  return rest;
}

async function measureFullNode(company: Company, sample: readonly User[], perMinute: number, rest: Counts): Promise<void> {
  const wires = sample.filter(({ url }) => url === sample[0]!.url).map(({ wire }) => wire);
  const pace = steadyPace((USERS_OF_A_FULL_NODE * perMinute) / 60, rest.ms);
  let repeated = 0;
  const repeat = (slot: number): void => {
    if (wires[slot % wires.length]!.repeatHeartbeat()) repeated++;
  };
  const readDriverPercent = startTimedPhase();
  const full = await count(company, async () => {
    await perform(pace, (slot) => [() => repeat(slot)]);
    await waitFor("the replies to the heartbeats", () => wires.every((wire) => !wire.heartbeats.isRepeating));
  });
  const minutes = repeated / perMinute;
  const added = beyond(full, rest);
  report(`${TITLE}: CPU ms`, added.cpuMs / minutes);
  report(`${TITLE}: kB between nodes`, added.peerBytes / minutes / 1_000);
  report("Idle: users whose heartbeats the full node got", (60_000 * minutes) / full.ms);
  report("Idle: busy time of the users' process, %", readDriverPercent());
}
