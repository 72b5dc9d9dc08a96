/** Times, sizes and lists as people read them. */

/** Another client may have set a mute that ends later than a `Date` can. */
const TIME_MAX = 8_640_000_000_000_000;
const UNITS = ["B", "KiB", "MiB", "GiB"];

const toDate = (time: number): Date => new Date(Math.min(time, TIME_MAX));

export const isSameDay = (one: number, other: number): boolean => toDate(one).toDateString() === toDate(other).toDateString();

export interface Formats {
  /** Without a region, such as `de`. */
  language: string;
  /** "Today", "Yesterday", or the full date. */
  day: (time: number) => string;
  clock: (time: number) => string;
  /** The time of day, or the day if that is not today. Another year is named. */
  briefly: (time: number) => string;
  /** The time of day, with the date if that is not today. */
  exactly: (time: number) => string;
  size: (bytes: number) => string;
  /** Some names, and how many of `total` they leave out. */
  names: (names: string[], total: number) => string;
  /** Like `names`, with an "and" before the last one of all. */
  namesInSentence: (names: string[], total: number) => string;
}

/** Backends often write `de_DE` or `de_DE.UTF-8`. Anything else that is not a language tag means the browser's language. */
function languageTagOf(locale: string | undefined): string | undefined {
  try {
    return Intl.getCanonicalLocales(locale?.replace(/[.@].*/, "").replaceAll("_", "-"))[0];
  } catch {
    console.warn(`locale: "${locale}" is not a language tag, such as "de" or "de-CH"`);
    return undefined;
  }
}

export function formatsFor(language: string | undefined): Formats {
  const locale = languageTagOf(language);
  const day = new Intl.DateTimeFormat(locale, { dateStyle: "full" });
  const date = new Intl.DateTimeFormat(locale, { month: "short", day: "numeric" });
  const dateWithYear = new Intl.DateTimeFormat(locale, { dateStyle: "medium" });
  const clock = new Intl.DateTimeFormat(locale, { timeStyle: "short" });
  const moment = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "short" });
  const number = new Intl.NumberFormat(locale, { maximumFractionDigits: 1, useGrouping: false });
  const list = new Intl.ListFormat(locale, { style: "narrow" });
  const enumeration = new Intl.ListFormat(locale, { style: "long" });
  const relative = new Intl.RelativeTimeFormat(locale, { numeric: "auto" });

  function nameOfDay(time: number): string | undefined {
    const daysAgo = [0, 1].find((days) => isSameDay(time, new Date().setDate(new Date().getDate() - days)));
    if (daysAgo === undefined) return undefined;
    return relative.format(-daysAgo, "day").replace(/^./u, (letter) => letter.toLocaleUpperCase(locale));
  }

  const briefNames: Formats["names"] = (names, total) => list.format(names) + (total > names.length ? ` +${total - names.length}` : "");

  return {
    language: new Intl.Locale(day.resolvedOptions().locale).language,
    day: (time) => nameOfDay(time) ?? day.format(toDate(time)),
    clock: (time) => clock.format(toDate(time)),
    briefly(time) {
      if (isSameDay(time, Date.now())) return clock.format(time);
      const isThisYear = toDate(time).getFullYear() === new Date().getFullYear();
      return nameOfDay(time) ?? (isThisYear ? date : dateWithYear).format(toDate(time));
    },
    exactly: (time) => (isSameDay(time, Date.now()) ? clock : moment).format(toDate(time)),
    size(bytes) {
      const power = UNITS.findLastIndex((_, power) => power === 0 || bytes >= 1024 ** power);
      return `${number.format(bytes / 1024 ** power)} ${UNITS[power]}`;
    },
    names: briefNames,
    namesInSentence: (names, total) => (total > names.length ? briefNames(names, total) : enumeration.format(names)),
  };
}
