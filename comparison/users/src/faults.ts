/** What users notice of a killed node, and of a rolling restart. */
import type { ChatRoom, Company } from "./company.js";
import { describeFrames, framesByKind } from "./counts.js";
import { startTimedPhase } from "./driver.js";
import { note, report } from "./report.js";
import { everybodyWrites, write } from "./traffic.js";
import { GENERAL, type User } from "./user.js";
import { inParallel, percentile, range, sum, waitFor } from "./util.js";

/** More messages at once would measure the probe instead of the failover. */
const PROBED_ROOMS_MAX = 20;

export async function measureKill(company: Company): Promise<void> {
  const { cluster, backend, users, options } = company;
  await company.resize(options.users);
  const victim = cluster.nodes.at(-1)!;
  const owned = await backend.roomsOwnedBy(victim);
  const general: ChatRoom = { name: GENERAL, kind: "large", members: range(users.length) };
  const moving = [general, ...company.rooms].filter((room) => owned.has(room.name));
  const probed = chooseProbed(moving);
  if (probed.length === 0) throw new Error("the node to kill owns no small room; raise --users or --rooms");
  const controlAt = performance.now();
  const control = await probe(company, probed);
  await company.rest();

  const staying = users.filter((user) => user.url !== victim.url);
  const requestsBefore = countRequests(staying);
  const framesBefore = framesByKind(staying);
  const readDriverPercent = startTimedPhase();
  const killedAt = performance.now();
  await victim.stop("SIGKILL");
  const arrivals = await probe(company, probed);
  const driverPercent = readDriverPercent();
  await company.rest();
  // An SDK may wait before it repeats a request. A message to every moved room shows that none is still waiting.
  await probe(company, moving);
  await company.rest();

  const secondsUntil = (times: readonly number[], start: number): number => (percentile(times, 100) - start) / 1_000;
  const atOthers = staying.flatMap((user) => arrivals.get(user) ?? []);
  const answers = users.map((user) => user.wire.answeredAt);
  note(
    `A kill moved ${moving.length} rooms; frames of each user at another node: ${describeFrames(staying, framesBefore, staying.length)}`,
  );
  report("A kill: requests that a user at another node repeats", (countRequests(staying) - requestsBefore) / staying.length);
  report("A kill: seconds until users at other nodes get messages", secondsUntil(atOthers, killedAt));
  report("A kill: seconds until all users are back", secondsUntil([...arrivals.values(), ...answers], killedAt));
  report("A kill: seconds of the probe alone", secondsUntil([...control.values()], controlAt));
  report("A kill: busy time of the users' process, %", driverPercent);

  victim.launch();
  await cluster.settle();
  await probe(company, moving);
  await company.rest();
}

/** Small rooms, of which up to half are on somebody's screen. */
function chooseProbed(rooms: readonly ChatRoom[]): ChatRoom[] {
  const open = rooms.filter(({ kind }) => kind === "busy" || kind === "open").slice(0, PROBED_ROOMS_MAX / 2);
  return [...open, ...rooms.filter(({ kind }) => kind === "listed")].slice(0, PROBED_ROOMS_MAX);
}

/** Posts a message to each room. Returns when each member had all of theirs on the screen. */
async function probe(company: Company, rooms: readonly ChatRoom[]): Promise<Map<User, number>> {
  const offsets = new Map<ChatRoom, number>();
  await inParallel(PROBED_ROOMS_MAX, rooms, async (room) => offsets.set(room, await company.backend.post(room.name)));
  const arrivals = new Map<User, number>();
  for (const [room, offset] of offsets) {
    for (const user of company.membersOf(room)) {
      await waitFor(`${user.account.name} to get a message in ${room.name}`, () => user.sawAt(room.name, offset) !== undefined);
      arrivals.set(user, Math.max(arrivals.get(user) ?? 0, user.sawAt(room.name, offset)!));
    }
  }
  return arrivals;
}

/**
 * Restarts each node in turn, as soon as all are ready, while one team writes.
 * With more users, this process would fall behind their reconnects, and the delays would be its own.
 */
export async function measureRollout(company: Company): Promise<void> {
  const { cluster, users, options } = company;
  await company.resize(options.team);
  const countConnections = (): number => sum(users.map((user) => user.wire.connections));
  const before = { requests: countRequests(users), connections: countConnections(), frames: framesByKind(users) };
  let seconds: number | undefined;
  const restart = async (): Promise<void> => {
    const began = performance.now();
    for (const node of cluster.nodes) {
      await node.stop("SIGTERM");
      node.launch();
      await cluster.waitUntilReady();
      note(`the node at ${node.url} has restarted as pid ${node.pid}`);
    }
    await cluster.settle();
    seconds = (performance.now() - began) / 1_000;
  };
  const schedule = everybodyWrites(company, () => seconds !== undefined);
  const readDriverPercent = startTimedPhase();
  const [{ windowMs, inboxMs }] = await Promise.all([write(company, schedule), restart()]);
  const driverPercent = readDriverPercent();
  await company.rest();

  const atNodes = cluster.nodes.map((node) => users.filter((user) => user.url === node.url).length);
  note(`A rolling restart left ${atNodes.join(", ")} users; frames of each: ${describeFrames(users, before.frames, users.length)}`);
  report("A rolling restart: users", users.length);
  report("A rolling restart: seconds", seconds!);
  report("A rolling restart: busy time of the users' process, %", driverPercent);
  report("A rolling restart: requests that a user repeats", (countRequests(users) - before.requests) / users.length);
  report("A rolling restart: connection attempts of a user", (countConnections() - before.connections) / users.length);
  report("A rolling restart: p99 in open rooms, ms", percentile(windowMs, 99));
  report("A rolling restart: p99 in inboxes, ms", percentile(inboxMs, 99));
}

function countRequests(users: readonly User[]): number {
  return sum(users.map((user) => user.wire.requests));
}
