/**
 * Whom a notifying webhook may name, and whom it must. docs/notifications.md has the rules.
 *
 * A round sees the room at an unknown time. So a notification is allowed if any state justifies it, and owed only if all states do.
 */
import type { Entry, Model, User } from "./model.js";
import type { Text } from "./text.js";

/** If several apply, the first wins. */
export const REASONS = ["mention", "reply", "message"] as const;
export type Reason = (typeof REASONS)[number];

export interface Notification {
  /** The `began` of the room. */
  life: number | undefined;
  user: string;
  reason: Reason;
  /** An app's event has no text, and is not in the model. */
  message: Text | "event";
  /** Its latest text and its parts. */
  texts: Text[];
  title: string | undefined;
}

/** The user must be named in this step or later, for this reason or a stronger one. A round may show another of its messages. */
export interface Debt {
  user: User;
  message: Text;
  reason: Reason;
  step: number;
}

export interface Surroundings {
  step: number;
  hasApp: boolean;
}

export class Notifications {
  /** The `began` of each life that the nodes have reported. */
  readonly lives = new Map<string | undefined, number>();
  readonly #allowed = new Set<string>();
  /** The `began` of each room in which the operator has had the creator's grant. */
  readonly #withOperator = new Set<number | undefined>();
  /** By `pairOf`. */
  #debts = new Map<string, Debt>();
  /** The `time` of each message that was complete in an earlier state. */
  readonly #completed = new Set<number>();
  /** The pairs whose cursor had reached the message at the last look. */
  #passed = new Set<string>();

  get debts(): Debt[] {
    return [...this.#debts.values()];
  }

  /** The model does not follow the operator's reading, so it only requires that the operator is a member. */
  allows(notification: Notification): boolean {
    if (notification.user === "operator") return this.#withOperator.has(notification.life);
    return this.#allowed.has(keyOf(notification));
  }

  /** From now on, only the states that are observed later justify a notification. */
  forgetPastStates(): void {
    this.#allowed.clear();
  }

  /** Takes the read positions, which only the nodes know. */
  learnPositions(model: Model, users: User[], hasPassed: (user: User, message: Entry) => boolean): void {
    const pairs = users.flatMap((user) => model.retained().flatMap((entry) => (hasPassed(user, entry) ? pairOf(model, user, entry) : [])));
    this.#passed = new Set(pairs);
  }

  /** Must be called in every state of the model. */
  observe(model: Model, users: readonly User[], surroundings: Surroundings): void {
    const former = this.#debts;
    this.#debts = new Map();
    if (!model.room) return;
    if (model.room.hasOperator) this.#withOperator.add(model.room.began);
    for (const user of users) this.#observeUser(model, user, former, surroundings);
    for (const entry of model.log) if (completionOf(model, entry)) this.#completed.add(entry.time);
  }

  #observeUser(model: Model, user: User, former: Map<string, Debt>, { step, hasApp }: Surroundings): void {
    const level = levelOf(model, user);
    if (!level) return;
    const { began, access, title } = model.room!;
    const hasContent = access === "granted";
    const common = { life: began, user, title: hasContent ? title : undefined };
    if (hasApp && level === "all") this.#allowed.add(keyOf({ ...common, reason: "message", message: "event", texts: [] }));

    for (const message of model.messages(user, false)) {
      const pair = pairOf(model, user, message);
      const completion = completionOf(model, message);
      if (message.author === user || !completion || completion.time < began || this.#passed.has(pair)) continue;
      const answers = answersTo(model, user, message);
      if (!message.stream && answers.some((answer) => !answer.isRemoved && (message.isInThread || !answer.isInThread))) continue;

      const { possible, certain } = reasonsFor(model, user, message, level);
      const texts = hasContent ? [model.latest(message.text), ...model.parts(message.text)] : [];
      for (const reason of possible) this.#allowed.add(keyOf({ ...common, reason, message: message.text, texts }));

      if (!certain || answers.length > 0 || completion.isRemoved || message.time < began) continue;
      const debt = this.#completed.has(message.time) ? former.get(pair) : { user, message: message.text, reason: certain, step };
      if (debt) this.#debts.set(pair, { ...debt, reason: isAsStrong(certain, debt.reason) ? debt.reason : certain });
    }
  }
}

export function isAsStrong(reason: Reason, other: Reason): boolean {
  return REASONS.indexOf(reason) <= REASONS.indexOf(other);
}

function keyOf({ life, user, reason, message, texts, title }: Notification): string {
  return JSON.stringify([life, user, reason, message, texts, title]);
}

function pairOf(model: Model, user: User, { time }: Entry): string {
  return `${model.room?.began}/${user}/${time}`;
}

/** A stream notifies when it ends. */
function completionOf(model: Model, entry: Entry): Entry | undefined {
  return entry.stream === "open" ? model.log.find(({ message, stream }) => message === entry.text && stream === "end") : entry;
}

/** Undefined if nothing notifies the user. A room without grants notifies only the users who have chosen a level. */
function levelOf(model: Model, user: User): "all" | "mentions" | undefined {
  const { access, settings } = model.room!;
  const { level = "default", isMuted = false } = settings.get(user) ?? {};
  if (!model.hasAccess(user, false) || isMuted || level === "none") return undefined;
  if (level !== "default") return level;
  return access === "granted" ? "all" : undefined;
}

/** The user's later messages that may mark this one as read. The docs leave that open for redacted ones and for those in other threads. */
function answersTo(model: Model, user: User, message: Entry): Entry[] {
  const later = model.log.filter(({ kind, author, time }) => kind === "message" && author === user && time > message.time);
  return message.isInThread ? later.filter(({ ref }) => ref === message.ref) : later;
}

/** The docs leave open whether a message that the user can no longer read still makes a reply concern that user. */
function reasonsFor(model: Model, user: User, message: Entry, level: "all" | "mentions"): { possible: Reason[]; certain?: Reason } {
  if (message.mentions === user || message.mentions === "all") return { possible: ["mention"], certain: "mention" };
  const isEarlierReply = ({ kind, ref, time }: Entry) =>
    message.isInThread && kind === "message" && ref === message.ref && time < message.time;
  const isTie = (entry: Entry) => entry.author === user && (entry.text === message.ref || isEarlierReply(entry));
  const isOrdinary = level === "all" && !message.isInThread;
  const possible: Reason[] = [];
  if (model.log.some(isTie)) possible.push("reply");
  if (isOrdinary) possible.push("message");
  if (model.messages(user, false).some(isTie)) return { possible, certain: "reply" };
  // Only in a room with a few grants does every round with an ordinary message notify.
  return isOrdinary && model.room!.access === "granted" ? { possible, certain: "message" } : { possible };
}
