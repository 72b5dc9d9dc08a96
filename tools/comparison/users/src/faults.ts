/** A killed node and a rolling restart. The users provide the load and the counts, and the observers the times. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChatRoom, Company } from "./company.js";
import { describeFrames, framesByKind } from "./counts.js";
import { startTimedPhase } from "./driver.js";
import type { Delivery } from "./observer.js";
import { Observers } from "./observers.js";
import { note, report } from "./report.js";
import { everybodyWrites, write } from "./traffic.js";
import { GENERAL, type User } from "./user.js";
import { inParallel, percentile, range, sum, waitFor } from "./util.js";

const POSTS_AT_ONCE = 20;
/** How long the observers measure without a fault. */
const CONTROL_MS = 5_000;

export async function measureKill(company: Company): Promise<void> {
  const { cluster, backend, users, options } = company;
  await company.resize(options.users);
  const observers = await Observers.start(company, "kill");
  const victim = cluster.nodes.at(-1)!;
  const owned = await backend.roomsOwnedBy(victim);
  const general: ChatRoom = { name: GENERAL, kind: "large", members: range(users.length) };
  const moving = [general, ...company.rooms].filter((room) => owned.has(room.name));
  const control = await observers.watch(() => sleep(CONTROL_MS));

  const staying = users.filter((user) => user.url !== victim.url);
  const requestsBefore = countRequests(staying);
  const framesBefore = framesByKind(staying);
  const readDriverPercent = startTimedPhase();
  const { deliveries, busyPercent } = await observers.watch(async () => {
    const stopped = victim.stop("SIGKILL");
    observers.probe(cluster.nodes.indexOf(victim));
    await stopped;
    await waitFor("the users to leave the killed node", () => users.every((user) => user.url !== victim.url));
    await company.rest();
  });
  const driverPercent = readDriverPercent();
  observers.stop();
  // An SDK may wait before it repeats a request. A message to every moved room shows that none is still waiting.
  await deliver(company, moving);

  const atOthers = deliveries.filter(({ urls }) => !urls.includes(victim.url));
  const atVictim = deliveries.filter(({ urls }) => urls.includes(victim.url));
  note(
    `A kill moved ${moving.length} rooms; frames of each user at another node: ${describeFrames(staying, framesBefore, staying.length)}`,
  );
  report("A kill: users", users.length);
  reportSlowest("No fault", control.deliveries);
  reportSlowest("A kill, at other nodes", atOthers);
  reportSlowest("A kill, at that node", atVictim);
  report("A kill: requests that a user at another node repeats", (countRequests(staying) - requestsBefore) / staying.length);
  report("A kill: busy time of the observers' process, %", busyPercent);
  report("A kill: busy time of the users' process, %", driverPercent);

  if (!options.phases.includes("rollout")) return;
  victim.start();
  await cluster.settle();
  await deliver(company, moving);
}

/** Posts a message to each room, and waits until all members have seen it and are at rest. */
async function deliver(company: Company, rooms: readonly ChatRoom[]): Promise<void> {
  const offsets = new Map<ChatRoom, number>();
  await inParallel(POSTS_AT_ONCE, rooms, async (room) => offsets.set(room, await company.backend.post(room.name)));
  for (const [room, offset] of offsets) {
    for (const user of company.membersOf(room)) {
      await waitFor(`${user.account.name} to get a message in ${room.name}`, () => user.sawAt(room.name, offset) !== undefined);
    }
  }
  await company.rest();
}

function reportSlowest(event: string, deliveries: readonly Delivery[]): void {
  const timesIn = (place: Delivery["place"]): number[] => deliveries.filter((one) => one.place === place).map(({ ms }) => ms);
  report(`${event}: slowest message in open rooms, ms`, percentile(timesIn("window"), 100));
  report(`${event}: slowest message in inboxes, ms`, percentile(timesIn("inbox"), 100));
}

/**
 * Restarts each node in turn, as soon as all are ready, while one team writes.
 * With more users, this process would fall behind their reconnects.
 */
export async function measureRollout(company: Company): Promise<void> {
  const { cluster, users, options } = company;
  await company.resize(options.team);
  const observers = await Observers.start(company, "rollout");
  const countConnections = (): number => sum(users.map((user) => user.wire.connections));
  const before = { requests: countRequests(users), connections: countConnections(), frames: framesByKind(users) };
  let seconds: number | undefined;
  const restart = async (): Promise<void> => {
    const began = performance.now();
    for (const node of cluster.nodes) {
      await node.stop("SIGTERM");
      node.start();
      await cluster.waitUntilReady();
      note(`the node at ${node.url} has restarted as pid ${node.pid}`);
    }
    await cluster.settle();
    seconds = (performance.now() - began) / 1_000;
  };
  const schedule = everybodyWrites(company, () => seconds !== undefined);
  const readDriverPercent = startTimedPhase();
  const { deliveries, busyPercent } = await observers.watch(() => Promise.all([write(company, schedule), restart()]));
  const driverPercent = readDriverPercent();
  observers.stop();
  await company.rest();

  const atNodes = cluster.nodes.map((node) => users.filter((user) => user.url === node.url).length);
  note(`A rolling restart left ${atNodes.join(", ")} users; frames of each: ${describeFrames(users, before.frames, users.length)}`);
  report("A rolling restart: users", users.length);
  report("A rolling restart: seconds", seconds!);
  report("A rolling restart: busy time of the users' process, %", driverPercent);
  report("A rolling restart: requests that a user repeats", (countRequests(users) - before.requests) / users.length);
  report("A rolling restart: connection attempts of a user", (countConnections() - before.connections) / users.length);
  report("A rolling restart: busy time of the observers' process, %", busyPercent);
  reportSlowest("A rolling restart", deliveries);
}

function countRequests(users: readonly User[]): number {
  return sum(users.map((user) => user.wire.requests));
}
