/** Figures go to standard output, and everything else to standard error. */

/** Prints a line of the table. Runs of the same flags have the same labels. */
export function report(label: string, value: number): void {
  if (!Number.isFinite(value)) throw new Error(`"${label}" was not measured`);
  console.log(JSON.stringify({ label, value }));
}

export function note(text: string): void {
  console.error(`  ${Math.round(performance.now() / 1_000)} s: ${text}`);
}

/** Prints an error, and returns the exit code. */
export function fail(error: unknown): number {
  console.error(`error: ${error instanceof Error ? error.message : error}`);
  return 1;
}
