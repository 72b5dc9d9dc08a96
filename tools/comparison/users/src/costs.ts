/** What users cost a healthy cluster: opening the app, being idle, and messages. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChatRoom, Company } from "./company.js";
import { type Counts, count, describeFrames, framesByKind, wireTotals } from "./counts.js";
import { note, report } from "./report.js";
import { write } from "./traffic.js";
import type { User } from "./user.js";
import { sum } from "./util.js";

const REOPENINGS_MAX = 100;
/** A room gets at most one message in this time, so that each reader marks each message as read. */
const MESSAGE_GAP_MS = 2_500;

/** Measures the idle cluster before and after all users open the app on a new device. Returns the counts of the latter. */
export async function measureOpening(company: Company): Promise<Counts> {
  const { cluster, users, options } = company;
  const memoryKib = (): number => sum(cluster.nodes.map((node) => node.memoryKib()));
  const empty = await countAtRest(company);
  const kibBefore = memoryKib();
  report("No users: CPU, % of a core", (100 * empty.cpuMs) / empty.ms);
  report("No users: kB a second between nodes", empty.peerBytes / empty.ms);

  const opening = await count(company, () => company.resize(options.users));
  reportOpening("Opening on a new device", users, beyond(opening, empty));

  const idle = await countAtRest(company);
  reportCosts("Idle, per user and minute", beyond(idle, empty), (users.length * idle.ms) / 60_000);
  report("Memory of a user, KiB", (memoryKib() - kibBefore) / users.length);
  return idle;
}

export async function measureReopening(company: Company, idle: Counts): Promise<void> {
  const { users, options } = company;
  const staying = Math.max(0, users.length - REOPENINGS_MAX);
  await company.resize(staying);
  await sleep(MESSAGE_GAP_MS);
  const counts = await count(company, () => company.resize(options.users));
  reportOpening("Opening again with nothing new", users.slice(staying), beyond(counts, idle));
}

export async function measureMessages(company: Company, idle: Counts): Promise<void> {
  const { rate } = company.options;
  await measureRooms(company, "busy", rate, idle);
  await measureRooms(company, "large", rate / 10, idle);
}

async function measureRooms(company: Company, kind: ChatRoom["kind"], rate: number, idle: Counts): Promise<void> {
  const { users, options } = company;
  const rooms = company.rooms.filter((room) => room.kind === kind);
  const readers = rooms.map((room) => company.readersOf(room));
  const everyMs = Math.max(1_000 / rate, MESSAGE_GAP_MS / rooms.length);
  const senderOf = (index: number): User => {
    const candidates = readers[index % rooms.length]!;
    return candidates[Math.floor(index / rooms.length) % candidates.length]!;
  };
  const framesBefore = framesByKind(users);
  let messages = 0;
  const counts = await count(company, async () => {
    ({ messages } = await write(company, { everyMs, senderOf, isOver: (ms) => ms >= options.durationMs }));
    await company.rest();
  });
  const title = `A message to ${rooms[0]!.members.length}, with ${readers[0]!.length} reading`;
  note(`${title}: ${messages} messages; frames of each: ${describeFrames(users, framesBefore, messages)}`);
  reportCosts(title, beyond(counts, idle), messages);
}

/** Counts once the nodes have finished earlier work. A late flush would distort the small cost of idling. */
async function countAtRest(company: Company): Promise<Counts> {
  const { cluster, options } = company;
  await cluster.waitUntilFlushed();
  // Compactions follow a flush.
  await sleep(options.durationMs / 4);
  return count(company, () => sleep(options.durationMs));
}

/** Subtracts what the cluster does by itself in the same time. */
function beyond(counts: Counts, base: Counts): Counts {
  const net = (key: keyof Counts): number => counts[key] - (base[key] * counts.ms) / base.ms;
  return {
    ...counts,
    cpuMs: net("cpuMs"),
    entries: net("entries"),
    peerBytes: net("peerBytes"),
    frames: net("frames"),
    socketBytes: net("socketBytes"),
  };
}

function reportOpening(title: string, users: readonly User[], counts: Counts): void {
  note(`${title}: frames of each user: ${describeFrames(users, new Map(), users.length)}`);
  reportCosts(title, { ...counts, ...wireTotals(users) }, users.length);
  report(`${title}: kB of HTTP responses`, counts.httpBytes / users.length / 1_000);
}

function reportCosts(title: string, counts: Counts, per: number): void {
  if (counts.epochs > 0) note(`${title}: WARNING: owners changed, which adds to these figures`);
  report(`${title}: CPU ms`, counts.cpuMs / per);
  report(`${title}: Raft entries`, counts.entries / per);
  report(`${title}: kB between nodes`, counts.peerBytes / per / 1_000);
  report(`${title}: frames`, counts.frames / per);
  report(`${title}: kB on sockets`, counts.socketBytes / per / 1_000);
}
