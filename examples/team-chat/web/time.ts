/** Times as people read them. */
export const HOUR_MS = 3_600_000;

/** Another client may have set a mute that ends later than a `Date` can. */
const TIME_MAX = 8_640_000_000_000_000;
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: "full" });
const DATE = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const CLOCK = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });

const toDate = (time: number): Date => new Date(Math.min(time, TIME_MAX));

export const isSameDay = (one: number, other: number): boolean => toDate(one).toDateString() === toDate(other).toDateString();
export const dayOf = (time: number): string => DAY.format(toDate(time));
export const clockOf = (time: number): string => CLOCK.format(toDate(time));

/** The time of day, or the date if that is not today. */
export const briefly = (time: number): string => (isSameDay(time, Date.now()) ? clockOf(time) : DATE.format(toDate(time)));

/** The time of day, after the date if that is not today. */
export const exactly = (time: number): string => (isSameDay(time, Date.now()) ? clockOf(time) : `${briefly(time)}, ${clockOf(time)}`);
