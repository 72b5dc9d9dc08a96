/** Turns a page of the manual into the steps that a reader takes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { type Block, type Line, splitBlocks } from "../markdown.js";
import { repository } from "../program.js";

export interface Command {
  kind: "command";
  line: number;
  text: string;
  /** The output that the page shows. */
  expected: string[];
}

export type Step = Command | { kind: "file"; path: string; text: string };

/** Returns no steps for a page without commands. */
export function stepsOf(markdown: string): Step[] {
  const { prose, blocks } = splitBlocks(markdown);
  const steps = blocks.flatMap(stepsOfBlock);
  const firstCommand = steps.findIndex(({ kind }) => kind === "command");
  if (firstCommand < 0) return [];
  return [...prose.flatMap(filesOfOtherPage), ...steps.toSpliced(firstCommand, 0, ...prose.flatMap(startOfDev))];
}

/** The files that `<!-- test: files PAGE -->` stands for. */
function filesOfOtherPage({ text }: Line): Step[] {
  const [, page] = /^<!-- test: files (\S+) -->/.exec(text) ?? [];
  if (page === undefined) return [];
  const { blocks } = splitBlocks(readFileSync(join(repository, page), "utf8"));
  return blocks.flatMap(stepsOfBlock).filter(({ kind }) => kind === "file");
}

/** The commands that `<!-- test: dev FLAGS -->` stands for. */
function startOfDev({ number, text }: Line): Command[] {
  const [, flags] = /^<!-- test: dev\b(.*)-->/.exec(text) ?? [];
  if (flags === undefined) return [];
  const nodes = flags.includes("--nodes") ? "" : "--nodes 1";
  return [{ kind: "command", line: number, text: `roomkeeper dev --data ../dev ${nodes} ${flags} &`, expected: ["Ready: …"] }];
}

function stepsOfBlock({ info, lines }: Block): Step[] {
  const [, path] = /\btitle="([^"]+)"/.exec(info) ?? [];
  if (path) return [{ kind: "file", path, text: lines.map(({ text }) => `${text}\n`).join("") }];
  // chaos-tests/tests/e2e/deployment.rs runs the blocks with prompts such as `node1$`.
  const namesMachine = /^\w+\$ /.test(lines[0]?.text ?? "");
  return info === "console" && !namesMachine ? commandsOf(lines) : [];
}

function commandsOf(lines: Line[]): Command[] {
  const commands: Command[] = [];
  for (const { number, text } of lines) {
    const last = commands.at(-1);
    if (last && isUnfinished(last.text)) {
      last.text += `\n${text}`;
    } else if (text.startsWith("$ ")) {
      commands.push({ kind: "command", line: number, text: text.slice(2), expected: [] });
    } else if (last) {
      last.expected.push(text);
    } else {
      throw new Error(`line ${number}: a console block must begin with "$ " and a command`);
    }
  }
  return commands;
}

function isUnfinished(command: string): boolean {
  const [, endOfHeredoc] = /(?<!<)<<-? *['"]?(\w+)/.exec(command) ?? [];
  return endOfHeredoc ? !command.endsWith(`\n${endOfHeredoc}`) : command.endsWith("\\");
}
