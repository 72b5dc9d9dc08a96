/** `1 message`, `1,200 messages`. */
export function count(number: number, noun: string): string {
  return `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
}

/** `17 bytes`, `1.2 kB`, `340 MB`. */
export function size(bytes: number): string {
  const power = Math.min(Math.floor(Math.log10(Math.max(bytes, 1)) / 3), 3);
  const scaled = (bytes / 1_000 ** power).toLocaleString("en", { maximumFractionDigits: 1 });
  return power === 0 ? count(bytes, "byte") : `${scaled} ${["kB", "MB", "GB"][power - 1]}`;
}

/** A duration in seconds, minutes or hours. */
export function span(seconds: number): string {
  if (seconds < 120) return count(seconds, "second");
  return seconds < 7_200 ? count(Math.floor(seconds / 60), "minute") : count(Math.floor(seconds / 3_600), "hour");
}
