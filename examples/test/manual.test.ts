/**
 * Runs the manual's examples, one test per page: `-t backup.md` selects one.
 *
 * - A page's `console` blocks run in order, in one bash, in an empty folder that the output calls /home/ann.
 * - `$ ` begins a command, which a trailing `\` or a heredoc continues. The other lines are its stdout and stderr.
 * - `…` matches any text within a line, and a line of only `…` any lines. Times, durations, sizes, epochs and generated ids
 *   match any other of their kind. A later command may repeat such an id, and gets the real one.
 * - A command must succeed, unless the output on the page contains "error", or the next command is `echo $?`.
 * - A command that ends in `&` runs until the page ends. The next one starts once the shown lines have appeared.
 * - A block with `title="FILE"` after its language is written to that file. `<!-- test: files PAGE -->` writes another page's files.
 * - Ports 7700 to 7799 stand for free ports. `<!-- test: dev FLAGS -->` starts a node at 7700 before the first command.
 */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, test } from "vitest";

import { matchOutput } from "./support/manual/output.js";
import { runPage } from "./support/manual/runner.js";
import { anchors, markdownFiles, relativeLinks } from "./support/markdown.js";
import { repository } from "./support/program.js";

const MANUAL = /^(docs\/[^/]+|clients\/[^/]+\/README|crates\/client\/README)\.md$/;
/** A console block, unless its prompt names a machine. */
const EXAMPLE = /^ *```console\n(?! *\w+\$ )/m;

const read = (file: string) => readFileSync(join(repository, file), "utf8");

for (const page of markdownFiles().filter((file) => MANUAL.test(file) && EXAMPLE.test(read(file)))) {
  test(page, async () => {
    const reports = await runPage(page, read(page));
    expect(reports.length, `\n${reports.join("\n")}\nfailed commands`).toBe(0);
  });
}

test("relative links and their anchors resolve", () => {
  // The files of releases never change.
  const files = markdownFiles().filter((file) => !file.startsWith("chaos-tests/tests/releases/"));
  const links = files.flatMap((file) => relativeLinks(read(file)).map((link) => ({ file, ...link })));
  const broken = links.filter(({ file, target }) => {
    const [path, anchor] = decodeURI(target).split("#");
    const linked = path ? join(dirname(file), path) : file;
    if (!existsSync(join(repository, linked))) return true;
    return anchor !== undefined && linked.endsWith(".md") && !anchors(read(linked)).has(anchor);
  });
  expect(links).not.toEqual([]);
  expect(broken.map(({ file, line, target }) => `${file}:${line}: ${target}`)).toEqual([]);
});

describe("the runner", () => {
  const block = (info: string, ...lines: string[]) => [`\`\`\`${info}`, ...lines, "```", ""].join("\n");
  const run = (...lines: string[]) => runPage("page", block("console", ...lines));

  test.each([
    ["a  b", " a b\r\n\n", true],
    ["a … d", "a b c d", true],
    ["a\n…\nd", "a\nb\nc\nd", true],
    ["at 2026-01-02T03:04:05Z, in 3 ms", "at 2027-11-12T13:14:15.678Z, in 1.5 s", true],
    ["a … d", "a b\nc d", false],
    ["a", "a\nb", false],
    ["a\nb", "a", false],
    ["a.c", "abc", false],
    ["2 messages", "3 messages", false],
    ["in 3 ms", "in 3 KiB", false],
  ])("compares %j with %j", (shown, real, isMatch) => {
    expect(matchOutput(shown.split("\n"), real) !== undefined).toBe(isMatch);
  });

  test("reports the line, and the expected and real output", async () => {
    expect(await run("$ true", "$ echo two", "one")).toEqual([
      "page:3: the output differs\n$ echo two\n--- expected\none\n--- real\ntwo\n",
    ]);
  });

  test("accepts a failure only if the page shows it", async () => {
    const reports = await run("$ false", "…", "$ echo 'error: no' >&2; false", "error: no", "$ (exit 5)", "$ echo $?", "5");
    expect(reports).toEqual([expect.stringContaining("page:2: exit status 1")]);
  });

  test("reports a background job that ends without its output", async () => {
    const reports = await run("$ (echo ready; sleep 600) &", "ready", "$ echo failed &", "ready");
    expect(reports).toEqual([expect.stringContaining("page:4: the output did not appear")]);
  });

  test("writes the files of another page", async () => {
    const page = `<!-- test: files docs/sdk.md -->\n${block("console", "$ ls common.mjs", "common.mjs")}`;
    expect(await runPage("page", page)).toEqual([]);
  });

  test("carries files, variables and generated ids to later commands", async () => {
    const [shown, real] = ["2026-01-01T00-00-00Z", "2027-02-02T11-11-11Z"];
    const commands = ["$ id=$(cat \\", "  ids/first)", "$ cat <<END", "$id", "END", shown, `$ test $id = ${shown}`];
    expect(await runPage("page", block('text title="ids/first"', real) + block("console", ...commands))).toEqual([]);
  });
});
