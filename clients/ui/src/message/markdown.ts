/** Parses a message's Markdown into a tree, from which the page builds elements. No HTML is produced or accepted. */
import MarkdownIt, { type Token } from "markdown-it";

/** Deeper formatting is dropped, so that no message can overflow its readers' stacks. */
const DEPTH_MAX = 20;
/**
 * Without images, which would tell their host who reads the message. Without headings, because `#` names a channel.
 * Without the rule `newline`, which removes the indentation of pasted code.
 */
const RULES = ["emphasis", "strikethrough", "backticks", "fence", "blockquote", "list", "link", "autolink", "linkify", "escape"];

const parser = new MarkdownIt("zero", { linkify: true }).enable(RULES);
parser.validateLink = (url) => /^https?:\/\//i.test(url);
// A decoded address may no longer work, or may look like another host's.
parser.normalizeLinkText = (url) => url;

/** What a backslash escapes. Any other backslash is text, as in `\(x\)`, a path or a shrug. */
const ESCAPABLE = /[*`~]|_(?!\()|\](?=\()|:(?=\/\/)/g;
/** A letter of a script that puts spaces around emphasised words, or a digit. */
const LETTER = String.raw`\p{LC}\p{N}\u0300-\u036f`;
/** Signs that people type as text. */
const LITERALS = [
  // A backslash that escapes nothing.
  String.raw`\\(?!${ESCAPABLE.source})_?`,
  // One in a path, which has a drive or another folder: `D:\_old`, `src\_old\a.txt`.
  String.raw`(?:(?<=(?:(?<!\S)[a-z]:|\\[${LETTER}])\S{0,260})|(?=\S{1,260}\\[${LETTER}]))\\[_*~]+`,
  // The stars of `2*3*4`, of `Größ*e`, and of a path.
  String.raw`(?<=[${LETTER}_)])\*+(?=[${LETTER}(])|(?<=/)\*+(?=/|\.\w)|(?<!\S)\*(?=\.\w)`,
  // A name such as `__init__`.
  String.raw`__[a-z]\w*?__`,
  // A face such as `^_^`.
  "(?<=[-^><;.=@])_+(?=[-^><;.=@])",
];
const LITERAL = new RegExp(LITERALS.join("|"), "iuy");

parser.inline.ruler.before("escape", "literal", (state, isSilent) => {
  LITERAL.lastIndex = state.pos;
  const [literal] = LITERAL.exec(state.src) ?? [];
  if (!literal) return false;
  if (!isSilent) state.pending += literal;
  state.pos += literal.length;
  return true;
});

// The parser trims each paragraph, but pasted code continues after an empty line.
parser.core.ruler.after("block", "indentation", ({ src, tokens }) => {
  const lines = src.split("\n");
  for (const token of tokens) {
    if (token.type === "inline" && token.level === 1) token.content = /^[ \t]*/.exec(lines[token.map![0]]!)![0] + token.content;
  }
});

/** A whole message such as `+` or `>_<` is neither a list nor a quote. */
const ONLY_SIGNS = /^[-+*_~<>.:;=^()]+$/;

export const escapeMarkup = (text: string): string => text.replace(ESCAPABLE, "\\$&");

/** Removes the space around a message. The first of several lines keeps its indentation, because they may be code. */
export const trimMessage = (text: string): string => (text.trim().includes("\n") ? text.replace(/^\s*\n/, "").trimEnd() : text.trim());

export interface Markup {
  tag: string;
  href?: string | undefined;
  /** What the author typed before a list's item or a quote, such as `7)`. */
  marker?: string | undefined;
  children: (Markup | string)[];
}

/** People also start code right after the opening fence, where Markdown expects a language, and end it right before the closing one. */
function codeOf({ info, content, markup }: Token): string {
  const code = content.endsWith(markup) ? content.slice(0, -markup.length) : content;
  const isLanguage = /^[\w+#-]*$/.test(info.trim()) && code !== "";
  return isLanguage ? code : `${info}\n${code}`;
}

const FENCE = "```";
/** What may precede a fence on its line: indentation, and the markers of quotes and lists. */
const LINE_PREFIX = /^[\s>*+\d.)-]*$/;

const endsAtLineStart = (text: string): boolean => LINE_PREFIX.test(text.slice(text.lastIndexOf("\n") + 1));
const endsWithBlankLine = (text: string): boolean => /^\n[\s>]*$/.test(text.slice(text.lastIndexOf("\n")));

/** Markdown needs each fence on a line of its own, but people put them anywhere. Regular and unpaired fences stay as they are. */
function separateFences(text: string): string {
  const parts = text.split(FENCE);
  const isPaired = parts.length > 1 && parts.length % 2 === 1 && !/[`\\]```|~~~/.test(text);
  if (!isPaired) return text;
  const isRegular = endsAtLineStart(parts[0]!) && endsWithBlankLine(parts.at(-2)!) && !/^ *\S/.test(parts.at(-1)!);
  if (isRegular) return text;
  const separated = parts.map((part, index) => {
    if (index % 2 === 0) return parts[index - 1]?.includes("\n") ? part.replace(/^ /, "") : part;
    if (!part.includes("\n")) return FENCE + part + FENCE;
    // If the code touches the closing fence, its first word may well be code too, and not a language.
    const code = endsWithBlankLine(part) ? part : `\n${part.replace(/^\n/, "")}\n`;
    return `\n${FENCE}${code}${FENCE}\n`;
  });
  return separated.join("");
}

function leafOf(token: Token): Markup | string {
  const { type, content } = token;
  if (type === "code_inline") return { tag: "code", children: [content] };
  if (type === "fence") return { tag: "pre", children: [codeOf(token)] };
  return content;
}

function labelBlankLink(node: Markup | string | undefined): void {
  if (typeof node === "object" && node.href && textOf(node).trim() === "") node.children = [node.href];
}

export function parse(text: string): Markup["children"] {
  if (ONLY_SIGNS.test(text)) return [{ tag: "p", children: [text] }];
  const open: Markup["children"][] = [[]];
  // The paragraphs of a compact list are hidden.
  for (const token of parser.parse(separateFences(text), {}).flatMap((token) => token.children ?? (token.hidden ? [] : token))) {
    const siblings = open.at(-1)!;
    if (token.nesting < 0) {
      open.pop();
      labelBlankLink(open.at(-1)!.at(-1));
    } else if (token.nesting === 0) siblings.push(leafOf(token));
    else if (open.length > DEPTH_MAX) open.push(siblings);
    else {
      const { href } = Object.fromEntries(token.attrs ?? []) as Pick<Markup, "href">;
      const marker = token.tag === "li" || token.tag === "blockquote" ? token.info + token.markup : undefined;
      const markup: Markup = { tag: token.tag, href, marker, children: [] };
      siblings.push(markup);
      open.push(markup.children);
    }
  }
  return open[0]!;
}

function textOf(node: Markup | string): string {
  if (typeof node === "string") return node;
  return (node.marker ? `${node.marker} ` : "") + node.children.map(textOf).join("") + (["p", "li", "pre"].includes(node.tag) ? " " : "");
}

/** A message without its formatting, for previews. */
export const plainText = (text: string): string => parse(text).map(textOf).join("").trim();

/** A character for private use, which Markdown treats as a letter. */
const BOUNDARY = "\uE000";

/** A search hit's snippet without its formatting. The matches keep their odd positions. */
export function plainSnippet(snippet: readonly string[]): readonly string[] {
  const plain = plainText(snippet.join(BOUNDARY)).split(BOUNDARY);
  // A match can be in a link's address, which the plain text lacks. Or its boundaries turn signs into formatting, as in `__init__`.
  const isFaithful = plain.length === snippet.length && plain.join("") === plainText(snippet.join(""));
  return isFaithful ? plain : snippet;
}

function stringsOf(node: Markup | string): string[] {
  if (typeof node === "string") return [node];
  return node.tag === "code" || node.tag === "pre" ? [] : node.children.flatMap(stringsOf);
}

/** A message's runs of text outside code, one per line. */
export const proseOf = (text: string): string => parse(text).flatMap(stringsOf).join("\n");
