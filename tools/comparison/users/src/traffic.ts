/** Users write messages on a schedule, whatever the cluster does, and the others receive them. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChatRoom, Company } from "./company.js";
import { TYPING_MS, type User } from "./user.js";
import { holdsWithin, Random } from "./util.js";

const ARRIVAL_MS_MAX = 120_000;

interface Written {
  readonly id: string;
  readonly sender: User;
  readonly room: ChatRoom;
  readonly dueAt: number;
}

export interface Schedule {
  readonly everyMs: number;
  /** Chooses who writes the message with this number, to the room on their screen. */
  readonly senderOf: (index: number) => User;
  /** Whether to end the traffic, instead of starting a message this long after the first. */
  readonly isOver: (elapsedMs: number) => boolean;
}

/** For each message and each other member of its room, the time from when it was due until it was on the screen. */
export interface Delays {
  readonly messages: number;
  readonly windowMs: readonly number[];
  readonly inboxMs: readonly number[];
}

/** A day at work: random users write, each as often as `--per-minute` says. */
export function everybodyWrites({ users, options }: Company, isOver: Schedule["isOver"]): Schedule {
  const random = new Random();
  return { everyMs: 60_000 / (users.length * options.perMinute), senderOf: () => users[random.below(users.length)]!, isOver };
}

/** Fails unless every message reaches every window and inbox of its room. */
export async function write(company: Company, { everyMs, senderOf, isOver }: Schedule): Promise<Delays> {
  const rooms = new Map(company.rooms.map((room) => [room.name, room]));
  for (const user of company.users) user.forgetSightings();
  const writing: Promise<Written>[] = [];
  const began = performance.now();
  for (let index = 0; !isOver(index * everyMs); index++) {
    const typingAt = began + index * everyMs;
    if (typingAt > performance.now()) await sleep(typingAt - performance.now());
    const sender = senderOf(index);
    writing.push(sender.say().then((id) => ({ id, sender, room: rooms.get(sender.account.open)!, dueAt: typingAt + TYPING_MS })));
  }
  const written = await Promise.all(writing);
  // Checking takes this process's time, which would delay the last messages.
  await sleep(TYPING_MS);
  let delays: Delays | undefined;
  await holdsWithin(ARRIVAL_MS_MAX, () => {
    company.cluster.checkRunning();
    delays = findDelays(company, written);
    return delays !== undefined;
  });
  if (delays === undefined) throw new Error(`a message has not reached all members of its room after ${ARRIVAL_MS_MAX / 1_000} s`);
  return delays;
}

/** Undefined while a member lacks a message. The newest is the likeliest to be missing, so it is checked first. */
function findDelays(company: Company, written: readonly Written[]): Delays | undefined {
  const shown = new Map<User, Map<string, number>>();
  const offsetAt = (user: User, id: string): number | undefined => {
    if (!shown.has(user)) shown.set(user, user.shownOffsets());
    return shown.get(user)!.get(id);
  };
  const windowMs: number[] = [];
  const inboxMs: number[] = [];
  for (const { id, sender, room, dueAt } of written.toReversed()) {
    const offset = offsetAt(sender, id);
    if (offset === undefined) return undefined;
    for (const member of company.membersOf(room).filter((member) => member !== sender)) {
      const isReader = member.account.open === room.name;
      const at = member.sawAt(room.name, offset);
      if (at === undefined || (isReader && offsetAt(member, id) !== offset)) return undefined;
      (isReader ? windowMs : inboxMs).push(at - dueAt);
    }
  }
  return { messages: written.length, windowMs, inboxMs };
}
