/** The Markdown of messages. */
import { expect, test } from "vitest";

import { escapeMarkup, type Markup, parse, plainSnippet, plainText, trimMessage } from "../src/message/markdown.js";

/** Writes an element as `tag href[children]`. */
const outline = (nodes: Markup["children"]): string =>
  nodes
    .map((node) => (typeof node === "string" ? node : `${node.tag}${node.href ? ` ${node.href}` : ""}[${outline(node.children)}]`))
    .join("");

test.each([
  ["Try `ls *` and **then**\n_this_", "p[Try code[ls *] and strong[then]\nem[this]]"],
  ["```\n<b>\n```\n- one\n- ~~two~~", "pre[<b>\n]ul[li[one]li[s[two]]]"],
  ["```ls -l\ncd x```", "pre[ls -l\ncd x\n]"],
  ["```make\nmake install```\nthanks", "pre[make\nmake install\n]p[thanks]"],
  ["try ```if x:\n  b``` or ```c```", "p[try]pre[if x:\n  b\n]p[or code[c]]"],
  ["try: ```sh\nls\n```", "p[try:]pre[ls\n]"],
  ["```\nls\n``` ok", "pre[ls\n]p[ok]"],
  ["```\na ``` b ``` c\n```", "pre[a ``` b ``` c\n]"],
  ["> ```\n> a\n> ```", "blockquote[pre[a\n]]"],
  ["type ``` first\n```\na\n```", "p[type ``` first]pre[a\n]"],
  ["```sh\nls\n```", "pre[ls\n]"],
  ["if x:\n    a()\n\n    b()", "p[if x:\n    a()]p[    b()]"],
  ["__init__.py in src/*/a/*.py", "p[__init__.py in src/*/a/*.py]"],
  ["rm *.js a/*", "p[rm *.js a/*]"],
  ["+", "p[+]"],
  [">_<", "p[>_<]"],
  ["# <img src=x onerror=alert(1)> &amp;", "p[# <img src=x onerror=alert(1)> &amp;]"],
  ["![cat](http://127.0.0.1/cat.png)", "p[!a http://127.0.0.1/cat.png[cat]]"],
  ["[run](javascript:alert(1)) setup.py", "p[[run](javascript:alert(1)) setup.py]"],
  ["(see http://127.0.0.1/a_(b))", "p[(see a http://127.0.0.1/a_(b)[http://127.0.0.1/a_(b)])]"],
])("formats %j", (text, expected) => {
  expect(outline(parse(text))).toBe(expected);
});

test("deep nesting keeps its text, and loses its formatting", () => {
  const stars = "*".repeat(1998);
  expect(outline(parse(`${stars}deep${stars}`))).toBe(`p[${"strong[".repeat(19)}deep${"]".repeat(20)}`);
});

test("trimming keeps the indentation of several lines", () => {
  expect(["\n  a()\n  b()\n", " hi \n", " \n "].map(trimMessage)).toEqual(["  a()\n  b()", "hi", ""]);
});

test("a preview has no formatting", () => {
  expect(plainText("**Plan**\n\n1. `make`\n2. [ship](http://127.0.0.1/)")).toBe("Plan 1. make 2. ship");
});

test.each(["2*3*4 = (a)*(b)*c", "x_1 + x_2", "42.", "3) x\n7) y", "- 3", "> 5", "¯\\_(ツ)_/¯", "\\(x\\) \\\\host\\"])(
  "%j loses no character",
  (text) => {
    expect(plainText(text)).toBe(text.replace("\n", " "));
  },
);

test.each([
  "Größ*e und Fuß*e",
  "x²*y²*z",
  "-_- ^_^",
  String.raw`D:\share\_archive\old.txt`,
  String.raw`D:\_archive and src\_old\a.txt`,
  "http://127.0.0.1/a%20b http://xn--80ak6aa92e.test/",
])("%j stays as it was typed", (text) => {
  expect(plainText(text)).toBe(text);
});

test("emphasis needs no spaces in a script that has none", () => {
  expect(outline(parse("これは**重要**です"))).toBe("p[これはstrong[重要]です]");
});

test("escaped markup is text", () => {
  const text = "*a* _b_ `c` [d](http://127.0.0.1/)";
  expect(outline(parse(escapeMarkup(text)))).toBe(`p[${text}]`);
});

test("a snippet loses its formatting, but no match", () => {
  expect(plainSnippet(["The **", "plan", "** for `make`"])).toEqual(["The ", "plan", " for make"]);
  const inAddress = ["[Read it](http://127.0.0.1/", "plan", ")"];
  expect(plainSnippet(inAddress)).toEqual(inAddress);
});

test.each([
  ["see __", "init", "__.py"],
  ["2*", "3", "*4"],
])("a match removes no characters from %s%s%s", (...snippet) => {
  expect(plainSnippet(snippet)).toEqual(snippet);
});

test("a link without a label shows its address", () => {
  expect(plainText("[](http://127.0.0.1/a)")).toBe("http://127.0.0.1/a");
  expect(plainText("[ ](http://127.0.0.1/a)")).toBe("http://127.0.0.1/a");
});
