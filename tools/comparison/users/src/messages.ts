/** What a message costs, with its typing signals, read marks and inbox lines. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChatRoom, Company } from "./company.js";
import { beyond, reportCosts, subtract } from "./costs.js";
import { type Counts, count, countAtRest, describeFrames, framesByKind } from "./counts.js";
import { collectGarbage } from "./driver.js";
import { steadyPace } from "./pace.js";
import { planRates, READERS, SLOPE_TITLE, titleAt } from "./rates.js";
import { note, report } from "./report.js";
import { type Outcome, write } from "./traffic.js";
import type { User } from "./user.js";
import { inParallel, percentile, range, sum, waitFor } from "./util.js";

const OPENINGS_AT_ONCE = 100;
/** The SDK leaves a room that is no longer shown within this time. */
const LEAVING_MS = 3_000;

interface Measurement {
  readonly messages: number;
  /** Beyond those of the cluster at rest. */
  readonly counts: Counts;
}

export async function measureMessages(company: Company): Promise<void> {
  const rates = planRates(company.options);
  const roomsOf = (kind: ChatRoom["kind"]): ChatRoom[] => company.rooms.filter((room) => room.kind === kind);
  const small = [...roomsOf("busy"), ...roomsOf("listed")].slice(0, rates.roomCount);
  const large = [...roomsOf("large"), ...roomsOf("listed-large")];
  const largeReaders = company.readersOf(large[0]!).length;

  // The rates need more rooms with readers than the users have screens, so a user stands in for several readers.
  const standIns = [...findStandIns(company, small, READERS), ...findStandIns(company, large, largeReaders)];
  await inParallel(OPENINGS_AT_ONCE, standIns, ({ user, room }) => {
    const screen = user.show(room);
    return waitFor(`${user.account.name} to open ${room}`, () => screen.isLive);
  });
  await company.rest();
  const rest = await countAtRest(company);

  const storageCpuMs = (): number => sum(company.cluster.nodes.map((node) => node.storageCpuMs()));
  const storageBefore = storageCpuMs();
  const atLow = await measureRooms(company, titleAt(rates.low), small, rates.low, rest);
  const inLarge = await measureRooms(
    company,
    `A message to ${company.options.team}, with ${largeReaders} reading`,
    large,
    rates.large,
    rest,
  );
  const atHigh = await measureRooms(company, titleAt(rates.high), small, rates.high, rest);
  reportCosts(SLOPE_TITLE, subtract(atHigh.counts, atLow.counts), atHigh.messages - atLow.messages);
  report(
    "Flushes and compactions, per message: CPU ms",
    (storageCpuMs() - storageBefore) / (atLow.messages + inLarge.messages + atHigh.messages),
  );
  for (const { user, room } of standIns) user.hide(room);
  await sleep(LEAVING_MS);
}

/** Chooses the readers of the rooms that have none. */
function findStandIns(company: Company, rooms: readonly ChatRoom[], readers: number): { user: User; room: string }[] {
  const unread = rooms.filter((room) => company.readersOf(room).length === 0);
  return unread.flatMap((room) =>
    company
      .membersOf(room)
      .slice(0, readers)
      .map((user) => ({ user, room: room.name })),
  );
}

async function measureRooms(company: Company, title: string, rooms: readonly ChatRoom[], rate: number, rest: Counts): Promise<Measurement> {
  const { users, options } = company;
  const readers = rooms.map((room) => company.readersOf(room));
  const turns = range(readers[0]!.length).flatMap((round) => rooms.map((room, index) => ({ room, sender: readers[index]![round]! })));
  const framesBefore = framesByKind(users);
  collectGarbage();
  let outcome!: Outcome;
  const total = await count(company, async () => {
    outcome = await write(company, { ...steadyPace(rate, options.durationMs), turns });
    await company.rest();
  });
  const { messages, perSecond, windowMs, driverPercent } = outcome;
  const counts = beyond(total, rest);
  note(`${title}: ${messages} messages; frames of each: ${describeFrames(users, framesBefore, messages)}`);
  reportCosts(title, counts, messages);
  report(`${title}: messages a second`, perSecond);
  report(`${title}: p99 until it is shown, ms`, percentile(windowMs, 99));
  report(`${title}: busy time of the users' process, %`, driverPercent);
  return { messages, counts };
}
