/** The messages to small rooms on ejabberd, with the same users, rates and labels. docs/benchmarks.md says what is not like for like. */
import { setTimeout as sleep } from "node:timers/promises";
import { watchDriver } from "../driver.js";
import { type Options, SMALL_ROOM } from "../options.js";
import { steadyPace } from "../pace.js";
import { planRates, READERS, SLOPE_TITLE, titleAt } from "../rates.js";
import { note, report } from "../report.js";
import { TYPING_MS, typeAndSend } from "../typing.js";
import { chunks, inParallel, percentile, Random, range, sum, waitFor } from "../util.js";
import { DOMAIN, Ejabberd } from "./server.js";
import { XmppUser } from "./user.js";

const OPENINGS_AT_ONCE = 25;
const QUIET_MS = 1_000;
/** A server at rest takes at most this much CPU time in that time. */
const QUIET_CPU_MS = 20;
/** XEP-0085 forbids repeating a chat state, so a client signals only the first keystroke. */
const SIGNAL_LEADS_MS = [TYPING_MS];

interface Room {
  readonly address: string;
  readonly members: readonly XmppUser[];
}

interface Chat {
  readonly server: Ejabberd;
  readonly users: readonly XmppUser[];
  readonly rooms: readonly Room[];
  readonly durationMs: number;
}

/** By the label of its figure. */
type Usage = Record<"CPU ms" | "frames" | "kB on sockets", number>;

interface Measurement {
  readonly messages: number;
  /** Beyond that of the server at rest. */
  readonly usage: Usage;
}

export async function measureEjabberd(options: Options, program: string, folder: string): Promise<void> {
  const { low, high, roomCount } = planRates(options);
  const server = await Ejabberd.prepare(options, folder);
  const users: XmppUser[] = [];
  try {
    await server.start(program);
    note(`ejabberd has the pid ${server.pid}`);
    await inParallel(OPENINGS_AT_ONCE, range(options.users), (number) => {
      const user = new XmppUser(server, `user${number}`);
      users.push(user);
      return user.signIn();
    });
    const chat = { server, users, rooms: await joinRooms(users, roomCount), durationMs: options.durationMs };
    note(`${users.length} users have joined ${roomCount} rooms`);
    // Erlang loads the code for messages when the first arrives.
    const { address, members } = chat.rooms[0]!;
    members[0]!.send(address);
    await rest(chat);
    const idle = await watchUsage(chat, () => sleep(options.durationMs / 2));
    const atLow = await measureRate(chat, low, idle);
    const atHigh = await measureRate(chat, high, idle);
    reportUsage(SLOPE_TITLE, subtract(atHigh.usage, atLow.usage), atHigh.messages - atLow.messages);
  } finally {
    for (const user of users) user.close();
    await server.stop("SIGKILL");
  }
}

/** Splits the users into rooms as often as needed. */
async function joinRooms(users: readonly XmppUser[], roomCount: number): Promise<Room[]> {
  const random = new Random();
  const rooms: Room[] = [];
  while (rooms.length < roomCount) {
    const groups = chunks(random.shuffled(users), SMALL_ROOM).slice(0, roomCount - rooms.length);
    const split = groups.map((members, index) => ({ address: `room${rooms.length + index}@conference.${DOMAIN}`, members }));
    await inParallel(OPENINGS_AT_ONCE, split, async ({ address, members }) => {
      for (const [place, member] of members.entries()) await member.join(address, place < READERS);
    });
    rooms.push(...split);
  }
  return rooms;
}

/** Fails unless every message reaches every member of its room. */
async function measureRate(chat: Chat, rate: number, idle: Watched): Promise<Measurement> {
  const { rooms, server, durationMs } = chat;
  const awaited: { readonly member: XmppUser; readonly id: string; readonly dueAt: number }[] = [];
  let messages = 0;
  let driverPercent!: number;
  let perSecond!: number;
  const total = await watchUsage(chat, async () => {
    const began = performance.now();
    const readDriverPercent = watchDriver();
    await typeAndSend(steadyPace(rate, durationMs), SIGNAL_LEADS_MS, (slot) => {
      const { address, members } = rooms[slot % rooms.length]!;
      const sender = members[Math.floor(slot / rooms.length) % READERS]!;
      const send = (dueAt: number): void => {
        const id = sender.send(address);
        awaited.push(...members.filter((member) => member !== sender).map((member) => ({ member, id, dueAt })));
        messages++;
      };
      return { signalTyping: () => sender.signalTyping(address), send };
    });
    driverPercent = readDriverPercent();
    perSecond = (1_000 * messages) / (performance.now() - began);
    await waitFor("every message to reach the members of its room", () => {
      server.checkRunning();
      return awaited.every(({ member, id }) => member.arrivals.has(id));
    });
    await rest(chat);
  });
  const title = titleAt(rate);
  const usage = subtract(total.usage, idle.usage, total.ms / idle.ms);
  const delaysMs = awaited.map(({ member, id, dueAt }) => member.arrivals.get(id)! - dueAt);
  note(`${title}: ${messages} messages`);
  reportUsage(title, usage, messages);
  report(`${title}: messages a second`, perSecond);
  report(`${title}: p99 until it is shown, ms`, percentile(delaysMs, 99));
  report(`${title}: busy time of the users' process, %`, driverPercent);
  return { messages, usage };
}

/** Waits until the users and the server are idle. The server goes on with its start after it has begun to listen. */
function rest({ server, users }: Chat): Promise<void> {
  return waitFor("ejabberd and its users to come to rest", async () => {
    const cpuMsBefore = server.cpuMs();
    await sleep(QUIET_MS);
    return server.cpuMs() - cpuMsBefore <= QUIET_CPU_MS && users.every((user) => performance.now() - user.activeAt > QUIET_MS);
  });
}

interface Watched {
  readonly ms: number;
  readonly usage: Usage;
}

async function watchUsage({ server, users }: Chat, action: () => Promise<unknown>): Promise<Watched> {
  const read = (): Usage => ({
    "CPU ms": server.cpuMs(),
    frames: sum(users.map((user) => user.frames)),
    "kB on sockets": sum(users.map((user) => user.bytes)) / 1_000,
  });
  const began = performance.now();
  const before = read();
  await action();
  return { usage: subtract(read(), before), ms: performance.now() - began };
}

function subtract(usage: Usage, other: Usage, times = 1): Usage {
  const net = (key: keyof Usage): number => usage[key] - other[key] * times;
  return { "CPU ms": net("CPU ms"), frames: net("frames"), "kB on sockets": net("kB on sockets") };
}

function reportUsage(title: string, usage: Usage, messages: number): void {
  for (const [label, total] of Object.entries(usage)) report(`${title}: ${label}`, total / messages);
}
