/**
 * Leaves the inbox's summaries on the device for the next start, which names them to the server instead of downloading them. They contain
 * messages, so they are written only when the client may be about to end, and deleted as soon as they could be outdated.
 */
import type { Summary } from "../wire/protocol.js";
import type { SavedValue } from "./saved.js";

type Parked = readonly [room: string, summary: Summary];

export class ParkedSummaries {
  constructor(private readonly saved: SavedValue<readonly Parked[]>) {}

  park(summaries: Iterable<Parked>): void {
    // Nothing would delete an expired message from here.
    const lasting = [...summaries].filter(([, summary]) => summary.retain_ms === undefined);
    if (lasting.length > 0) this.saved.write(lasting);
  }

  /** Skips damaged ones. */
  async read(): Promise<Map<string, Summary>> {
    const parked = await this.saved.read();
    return new Map(Array.isArray(parked) ? parked.filter((entry) => typeof entry?.[1]?.tag === "string") : []);
  }

  erase(): void {
    this.saved.erase();
  }
}
