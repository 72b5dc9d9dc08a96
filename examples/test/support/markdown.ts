/** Reads the repository's Markdown files: their fenced blocks, links and anchors. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { repository } from "./program.js";

export interface Line {
  /** Counts from 1. */
  number: number;
  text: string;
}

export interface Block {
  /** The text after the opening fence, such as `js title="chat.mjs"`. */
  info: string;
  lines: Line[];
}

/** The Markdown files that git tracks or would add, relative to the repository. */
export function markdownFiles(): string[] {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--deduplicate", "*.md"];
  const listed = execFileSync("git", args, { cwd: repository, encoding: "utf8" }).split("\0");
  // The index also lists deleted files.
  return listed.filter((file) => file !== "" && existsSync(join(repository, file)));
}

/** Separates the fenced blocks from the other lines. A block in a list loses the list's indentation. */
export function splitBlocks(markdown: string): { prose: Line[]; blocks: Block[] } {
  const prose: Line[] = [];
  const blocks: Block[] = [];
  let open: { fence: string; indent: number; lines: Line[] } | undefined;
  for (const [index, text] of markdown.split("\n").entries()) {
    const number = index + 1;
    const [, indent = "", fence, info = ""] = /^( *)(`{3,})([^`]*)$/.exec(text) ?? [];
    if (open && text.trim() === open.fence) {
      open = undefined;
    } else if (open) {
      open.lines.push({ number, text: text.slice(open.indent) });
    } else if (fence) {
      open = { fence, indent: indent.length, lines: [] };
      blocks.push({ info: info.trim(), lines: open.lines });
    } else {
      prose.push({ number, text });
    }
  }
  return { prose, blocks };
}

/** The targets of all links and images that have no scheme. */
export function relativeLinks(markdown: string): { line: number; target: string }[] {
  return splitBlocks(markdown).prose.flatMap(({ number, text }) => {
    const withoutCode = text.replace(/`[^`]*`/g, "");
    const targets = withoutCode.match(/(?<=\]\(|^\[[^\]]+\]: |\b(?:src|href)=")[^\s)"]+/g) ?? [];
    return targets.filter((target) => !/^[a-z]+:/.test(target)).map((target) => ({ line: number, target }));
  });
}

/** The anchors that GitHub gives to the headings, and those of `<a id="…">`. */
export function anchors(markdown: string): Set<string> {
  const found = new Set(markdown.match(/(?<=<a (?:id|name)=")[^"]+/g));
  for (const { text } of splitBlocks(markdown).prose) {
    const [, heading] = /^#+ (.*)/.exec(text) ?? [];
    if (heading === undefined) continue;
    const words = heading.replace(/\]\(.*?\)/g, "").replace(/[^\p{L}\p{N}_ -]/gu, "");
    const slug = words.toLowerCase().replaceAll(" ", "-");
    let anchor = slug;
    for (let repeat = 1; found.has(anchor); repeat++) anchor = `${slug}-${repeat}`;
    found.add(anchor);
  }
  return found;
}
