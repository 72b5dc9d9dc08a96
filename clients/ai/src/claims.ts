/** Lets the room choose the page that runs the tools of an answer. */
import type { Room, WindowSnapshot } from "@roomkeeper/client";
import { idAfter, newAttempt } from "./ids.js";
import type { Turn } from "./turns.js";
import { untilAtEnd, whileOpen } from "./watch.js";

/** One page gets all calls of a turn, because a page continues the answer only when it has every output. */
export class ToolClaim {
  readonly request: string;
  readonly #room: Room;
  readonly #select: (snapshot: WindowSnapshot) => Turn[];
  readonly #attempt = newAttempt();
  readonly #taken = new Set<string>();

  constructor(room: Room, select: (snapshot: WindowSnapshot) => Turn[], request: string) {
    this.request = request;
    this.#room = room;
    this.#select = select;
  }

  /** True if this page has the turn's tools, the turn is not stopped, and the page has not taken this call before. */
  async take(call: string): Promise<boolean> {
    const { request } = this;
    const id = idAfter(request, "tools");
    if (!(await this.#room.claim(id, { type: "claim", attempt: this.#attempt }, { ref: request, unread: false }))) return false;

    const turnIn = (snapshot: WindowSnapshot) => this.#select(snapshot).find((turn) => turn.request.id === request);
    const hasClaim = (snapshot: WindowSnapshot) => {
      const asked = turnIn(snapshot)?.request;
      // A window lists only the newest reactions.
      return !asked || asked.reactions > asked.latestReactions.length || asked.latestReactions.some((reaction) => reaction.id === id);
    };
    // The window then has every stop that precedes the claim.
    const turn = turnIn(await whileOpen(this.#room.window({ around: request }), (window) => untilAtEnd(window, hasClaim)));
    if (!turn || turn.isStopped || this.#taken.has(call)) return false;
    this.#taken.add(call);
    return true;
  }
}
