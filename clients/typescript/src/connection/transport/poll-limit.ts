/** The longest wait that a node allows. */
const WAIT_MS_MAX = 20_000;
/** An earlier failure is a refusal, not a time limit. */
const CUT_MS_MIN = 400;
/** Two polls that fail after times within this share of each other have met the same limit. */
const TOLERANCE = 0.25;
/** The client may have left that network, so it tries long polls again after this time. */
const KEPT_MS = 3_600_000;

/** Learns a gateway's time limit for requests. One failed poll is no evidence: a node's crash would shorten the polls of all its clients. */
export class PollLimit {
  #lastCutMs = 0;
  #waitMs = WAIT_MS_MAX;
  #keptUntil = 0;

  /** How long a poll may wait; `undefined` if no limit is known. */
  get waitMs(): number | undefined {
    return Date.now() < this.#keptUntil ? this.#waitMs : undefined;
  }

  /** A waiting poll has failed after this time. */
  cut(ms: number): void {
    if (ms < CUT_MS_MIN) return;
    if (Math.abs(ms - this.#lastCutMs) <= TOLERANCE * ms) {
      this.#waitMs = Math.min(Math.round(ms / 2), WAIT_MS_MAX);
      this.#keptUntil = Date.now() + KEPT_MS;
    }
    this.#lastCutMs = ms;
  }
}
