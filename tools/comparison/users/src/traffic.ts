/** Users write messages on a schedule, and the others receive them. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChatRoom, Company } from "./company.js";
import { watchDriver } from "./driver.js";
import type { Pace } from "./pace.js";
import { signalLeads, TYPING_INTERVAL_MS, typeAndSend } from "./typing.js";
import type { User } from "./user.js";
import { holdsWithin, Random } from "./util.js";

const ARRIVAL_MS_MAX = 120_000;
/** Checking takes this process's time, which would delay the last messages. */
const CHECK_AFTER_MS = 2_000;

/** The sender has the room on the screen. */
export interface Turn {
  readonly sender: User;
  readonly room: ChatRoom;
}

interface Written extends Turn {
  readonly id: string;
  readonly dueAt: number;
}

/** One message in each slot. The turns repeat as needed. */
export interface Schedule extends Pace {
  readonly turns: readonly Turn[];
}

/** For each message and each other member of its room, the time from when it was due until it was on the screen. */
interface Delays {
  readonly windowMs: readonly number[];
  readonly inboxMs: readonly number[];
}

export interface Outcome extends Delays {
  readonly messages: number;
  /** Lower than the schedule's rate if this process fell behind. */
  readonly perSecond: number;
  /** The share of the time in which this process was busy while the users wrote. The higher it is, the more of the delays are its own. */
  readonly driverPercent: number;
}

/** A day at work: the users write in a random order, each as often as `--per-minute` says. */
export function everybodyWrites(company: Company, isOver: Pace["isOver"]): Schedule {
  const { users, options } = company;
  const rooms = new Map(company.rooms.map((room) => [room.name, room]));
  const turns = new Random().shuffled(users).map((sender) => ({ sender, room: rooms.get(sender.account.open)! }));
  return { slotMs: 60_000 / (users.length * options.perMinute), isOver, turns };
}

/** Fails unless every message reaches every window and inbox of its room. */
export async function write(company: Company, schedule: Schedule): Promise<Outcome> {
  for (const user of company.users) user.forgetSightings();
  const written: Written[] = [];
  const began = performance.now();
  const readDriverPercent = watchDriver();
  await typeAndSend(schedule, signalLeads(TYPING_INTERVAL_MS), (slot) => {
    const { sender, room } = schedule.turns[slot % schedule.turns.length]!;
    const screen = sender.screens.get(room.name)!;
    return { signalTyping: () => screen.signalTyping(), send: (dueAt) => written.push({ id: screen.send(), sender, room, dueAt }) };
  });
  const driverPercent = readDriverPercent();
  const perSecond = (1_000 * written.length) / (performance.now() - began);
  await sleep(CHECK_AFTER_MS);
  let delays: Delays | undefined;
  await holdsWithin(ARRIVAL_MS_MAX, () => {
    company.cluster.checkRunning();
    delays = findDelays(company, written);
    return delays !== undefined;
  });
  if (delays === undefined) throw new Error(`a message has not reached all members of its room after ${ARRIVAL_MS_MAX / 1_000} s`);
  return { ...delays, messages: written.length, perSecond, driverPercent };
}

/** Undefined while a member lacks a message. The newest is the likeliest to be missing, so it is checked first. */
function findDelays(company: Company, written: readonly Written[]): Delays | undefined {
  const windowMs: number[] = [];
  const inboxMs: number[] = [];
  for (const { id, sender, room, dueAt } of written.toReversed()) {
    const offset = sender.screens.get(room.name)!.offsetOf(id);
    if (offset === undefined) return undefined;
    for (const member of company.membersOf(room).filter((member) => member !== sender)) {
      const screen = member.screens.get(room.name);
      const at = member.sawAt(room.name, offset);
      if (at === undefined || (screen && screen.offsetOf(id) !== offset)) return undefined;
      (screen ? windowMs : inboxMs).push(at - dueAt);
    }
  }
  return { windowMs, inboxMs };
}
