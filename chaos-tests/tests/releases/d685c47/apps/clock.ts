import { app, refuse, table, value } from "roomkeeper:app";

type Entry = { from: number; to?: number };
const entries = table<Entry>("entries"); // rows of this room: kept, replicated, sorted by key
const newest = value<{ entry: string; to?: number }>("newest");
const SKEW_MS = 60_000; // how far the clocks of two devices may differ

function check(entry: string, at: number, now: number) { // clients can send anything, whatever the types say
  if (typeof entry !== "string" || entry.length > 120 || typeof at !== "number") refuse("expected a short `entry` and a time `at`");
  if (at > now + SKEW_MS) refuse("this device's clock is ahead");
}

export default app({
  on: { // what clients publish: {"type": "start", "entry": …, "at": …}
    start({ entry, at }, { now }) {
      check(entry, at, now);
      const { entry: before, to } = newest.get() ?? { entry, to: at };
      if (to === undefined) return refuse(`${before} is still running`);
      if (at < to - SKEW_MS) refuse(`${entry} begins before ${before} ended`); // it comes late, from a device that was offline
      newest.set({ entry });
      entries.set(entry, { from: Math.max(at, to) });
    },
    stop({ entry, at }, { now }) {
      check(entry, at, now);
      const open = entries.get(entry);
      if (!open || open.to !== undefined) return refuse(`${entry} is not running`);
      const to = Math.max(at, open.from);
      newest.set({ entry, to });
      entries.set(entry, { ...open, to });
    },
  },
  views: { // what devices watch: pushed again whenever it changes
    since: ({ day }) => entries.list({ last: 1_000 }).filter(([, entry]) => (entry.to ?? day) >= day),
  },
});
