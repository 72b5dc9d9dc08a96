/**
 * When a notifying webhook may report a user's news, and when it must. docs/notifications.md and docs/unread.md have the rules.
 *
 * A round sees the room at an unknown time. So a notification is allowed if any state justifies it, and owed only if all states do.
 */
import { isDeepStrictEqual } from "node:util";
import type { Model } from "../model.js";
import type { Entry, User } from "../state.js";
import type { Text } from "../text.js";
import { endedRegistrations } from "./people.js";
import { audible, hasRead, newsOf, REASONS, type Reason, totalOf } from "./unread.js";

interface Notice {
  message: Text;
  reason: Reason;
  /** Its latest text and its parts. */
  texts: Text[];
}

export interface Notification extends Notice {
  title: string | undefined;
  unread: number;
  mentions: number;
  isReplacement: boolean;
  /** How many of the user's registrations its `valid_from` ends. */
  ended: number;
}

/** What a round could have told the user at one moment. */
interface State extends Pick<Notification, "title" | "unread" | "mentions" | "ended"> {
  news: Text[];
  notices: Notice[];
}

/** The notifications of one user in one life of the room. */
export class Phone {
  readonly #user: User;
  readonly #states: State[] = [];
  /** The states before this index justify no further notification. */
  #firstState = 0;
  /** The messages that have been news ever since they were written. Each needs a notification with this reason or a stronger one, and keeps one on the phone. */
  #debts = new Map<Text, { reason: Reason; isPaid: boolean }>();
  /** The messages that were complete in an earlier state. */
  readonly #completed = new Set<Text>();
  /** The messages that a notification has certainly covered. */
  readonly #covered = new Set<Text>();
  #latest: { message: Text; isCleared: boolean } | undefined;

  constructor(user: User) {
    this.#user = user;
  }

  /** Must be called in every state of the life. */
  observe(model: Model): void {
    const { began, access, title } = model.room!;
    const isPrivate = access === "granted";
    const news = newsOf(model, this.#user, false);
    const notices: Notice[] = [];
    const former = this.#debts;
    this.#debts = new Map();
    const followsShown =
      news.some(({ message }) => message.text === this.#latest?.message) && news.every(({ message }) => message.time >= began);
    for (const { message, reason } of model.lockedOut === this.#user ? [] : audible(model, this.#user, news)) {
      const { text } = message;
      const completion = completionOf(model, message);
      if (!completion || completion.time < began) continue;
      notices.push({ message: text, reason, texts: isPrivate ? [model.latest(text), ...model.parts(text)] : [] });

      if (completion.isRemoved || message.time < began) continue;
      // Only in a room with a few grants does every round with an ordinary message notify. Elsewhere, it is owed only as a replacement.
      const needsRound = reason !== "message" || isPrivate;
      const newDebt = needsRound || followsShown ? { reason, isPaid: false } : undefined;
      const debt = this.#completed.has(text) ? former.get(text) : newDebt;
      if (debt)
        this.#debts.set(text, { reason: isAsStrong(reason, debt.reason) ? debt.reason : reason, isPaid: debt.isPaid || !needsRound });
    }
    for (const entry of model.log) if (completionOf(model, entry)) this.#completed.add(entry.text);
    const ended = endedRegistrations(model, this.#user);
    this.#states.push({
      title: isPrivate ? title : undefined,
      ...totalOf(news),
      ended,
      news: news.map(({ message }) => message.text),
      notices,
    });
  }

  /** The room was deleted or replaced. */
  observeEnd(): void {
    this.#debts.clear();
    this.#states.push({ title: undefined, unread: 0, mentions: 0, ended: 0, news: [], notices: [] });
  }

  forgetPastStates(): void {
    this.#firstState = this.#states.length - 1;
  }

  /** A new owner may repeat a notification, and does not clear those of its predecessor. */
  forgetNotifications(): void {
    this.#covered.clear();
    this.#latest = undefined;
  }

  /** Takes a `room.unread`. Returns the rule that it breaks, if any. */
  notify(notification: Notification): string | undefined {
    const { message, reason, texts, title, isReplacement } = notification;
    const states = this.#states.slice(this.#firstState);
    const justifies = ({ notices }: State) => notices.some((notice) => isDeepStrictEqual(notice, { message, reason, texts }));
    const earliest = states.find((state, index) => justifies(state) && hasCounts(notification, state, states[index + 1]));
    const isRepeat = this.#covered.has(message) && !isReplacement;

    this.#latest = { message, isCleared: false };
    // A replacement is silent, so the rounds of its messages must still notify.
    if (!isReplacement) {
      for (const debt of this.#debts.values()) debt.isPaid ||= isAsStrong(reason, debt.reason);
      for (const notice of earliest?.notices ?? []) this.#covered.add(notice.message);
    }

    if (!states.some(justifies) || !states.some((state) => state.title === title)) return "a notification is wrong";
    if (!earliest) return "a notification miscounts";
    if (!states.some((state) => justifies(state) && state.ended === notification.ended)) return "a notification goes to the wrong devices";
    return isRepeat ? "a burst notifies twice" : undefined;
  }

  /** Takes a `room.cleared`. Returns the rule that it breaks, if any. */
  clear(message: Text): string | undefined {
    if (this.#latest?.message === message) this.#latest.isCleared = true;
    const wasNews = this.#states.map(({ news }) => news.includes(message));
    return wasNews.includes(true) && wasNews.includes(false, wasNews.indexOf(true)) ? undefined : "an unread message is cleared";
  }

  /** The rule that is broken unless another request follows, if any. The model must be in this life, or have no room. */
  awaited(model: Model): string | undefined {
    if ([...this.#debts.values()].some(({ isPaid }) => !isPaid)) return "a user is not notified";
    if (!this.#latest) return undefined;
    const shown = model.entry(this.#latest.message);
    // Retention withdraws nothing.
    if (shown?.isTrimmed) return undefined;
    const isRead = shown && hasRead(model, this.#user, shown);
    const isReadable = shown && model.messages(this.#user, false).includes(shown);
    if ((isRead || !isReadable) && !this.#latest.isCleared) return "a notification is not cleared";
    const isOutOfDate = isRead || !isReadable || shown?.isRemoved;
    return isOutOfDate && this.#debts.size > 0 ? "a cleared notification silences another message" : undefined;
  }
}

function isAsStrong(reason: Reason, other: Reason): boolean {
  return REASONS.indexOf(reason) <= REASONS.indexOf(other);
}

/** A round may also see a part of the change to the next state, such as half of an erasure. */
function hasCounts(found: Notification, state: State, next = state): boolean {
  const fields = ["unread", "mentions"] as const;
  return fields.every((field) => found[field] <= state[field] && found[field] >= Math.min(state[field], next[field]));
}

/** A stream notifies when it ends. */
function completionOf(model: Model, entry: Entry): Entry | undefined {
  return entry.stream === "open" ? model.log.find(({ message, stream }) => message === entry.text && stream === "end") : entry;
}
