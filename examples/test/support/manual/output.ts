/** Compares the output that a page shows with the real one. */

/** Generated ids, which a reader may copy into a later command. */
const IDS = [
  // A UUID.
  /\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/,
  // A backup.
  /\b\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ/,
  // A room's life.
  /\b\d+-[0-9a-f]{12,16}-\d+\b/,
  // A token.
  /\beyJ[\w-]+\.[\w-]+\.[\w-]+/,
  // A webhook's secret.
  /\bwhsec_[\w+/=]+/,
  // A hash.
  /\b[0-9a-f]{16,}\b/,
];

/** Other values that differ between runs. */
const MEASURES = [
  // A date, a time of day, or both.
  /\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?/,
  /\b\d\d:\d\d(?::\d\d(?:\.\d+)?)?\b/,
  // Unix time in seconds or milliseconds.
  /\b[12]\d{9}(?:\d{3})?\b/,
  // A duration, such as `0.4 ms` or `59m 58s`.
  /\b\d+(?:\.\d+)? ?(?:[nµm]?s|m|min|h|(?:second|minute|hour|day)s?)\b(?: \d+(?:ms|s|m|h)\b)*/,
  // An epoch, which counts the elections that a shard has needed.
  /\bepoch"?:? ?\d+\b/,
  // A size.
  /\b\d+(?:\.\d+)? (?:[KMGT]i)?B\b/,
];

const VARYING = [...IDS, ...MEASURES];
const ANY_VARYING = new RegExp(`(${VARYING.map(({ source }) => source).join("|")})`);

/** Pairs of an id on the page and the id that the real output has in its place. */
export type IdPairs = [shown: string, real: string][];

/** Returns `undefined` if the output differs. Blank lines and the number of spaces do not count. */
export function matchOutput(expected: string[], output: string): IdPairs | undefined {
  return matchLines(tidy(expected), tidy(output.split("\n")));
}

function tidy(lines: string[]): string[] {
  return lines.map((line) => line.trim().replace(/\s+/g, " ")).filter((line) => line !== "");
}

function matchLines([shown, ...laterShown]: string[], real: string[]): IdPairs | undefined {
  if (shown === undefined) return real.length === 0 ? [] : undefined;
  if (shown === "…") {
    for (let skipped = 0; skipped <= real.length; skipped++) {
      const ids = matchLines(laterShown, real.slice(skipped));
      if (ids) return ids;
    }
    return undefined;
  }
  const ids = real[0] === undefined ? undefined : matchLine(shown, real[0]);
  if (!ids) return undefined;
  const laterIds = matchLines(laterShown, real.slice(1));
  return laterIds && [...ids, ...laterIds];
}

function matchLine(shown: string, real: string): IdPairs | undefined {
  const shownIds: string[] = [];
  let pattern = "";
  for (const part of shown.split(ANY_VARYING)) {
    const kind = VARYING.find((candidate) => candidate.exec(part)?.[0] === part);
    if (kind === undefined) {
      pattern += part.split("…").map(RegExp.escape).join(".*");
    } else if (IDS.includes(kind)) {
      pattern += `(${kind.source})`;
      shownIds.push(part);
    } else {
      pattern += kind.source;
    }
  }
  const realIds = new RegExp(`^${pattern}$`).exec(real)?.slice(1);
  return realIds?.map((id, index) => [shownIds[index]!, id]);
}
