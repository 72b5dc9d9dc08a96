// The locale methods of apps. Nodes have no locale data, and QuickJS ignores these methods' arguments. So they serve one locale, en-US in
// UTC, and throw when asked for more. Nodes and tests in memory both run this file.

const CLIENT = "apps have only the locale en-US in UTC, without options: do this in the client, or use a package such as date-fns";

/** @type {(method: string, locales?: unknown, options?: object) => void} */
function check(method, locales, options) {
  if (locales === undefined && options === undefined) return;
  const [locale = "en"] = [locales].flat();
  if (!/^en(-US)?$/i.test(`${locale}`)) throw new RangeError(`${method}("${locale}"): ${CLIENT}`);
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value !== undefined && !(name === "timeZone" && value === "UTC")) throw new RangeError(`${method}(…, { ${name} }): ${CLIENT}`);
  }
}

/** @type {(digits: string) => string} */
const grouped = (digits) => digits.replace(/\B(?=(\d{3})+$)/g, ",");

/** With at most three decimals, rounded as its shortest decimal form reads. @type {(number: number) => string} */
function formatNumber(number) {
  if (number < 0 || Object.is(number, -0)) return `-${formatNumber(-number)}`;
  if (!Number.isFinite(number)) return number > 0 ? "∞" : "NaN";
  const [mantissa, exponent] = number.toExponential().split("e");
  const digits = mantissa.replace(".", "");
  const shift = Number(exponent) + 4 - digits.length;
  const scale = 10n ** BigInt(Math.abs(shift));
  const thousandths = shift >= 0 ? BigInt(digits) * scale : (BigInt(digits) + scale / 2n) / scale;
  const padded = `${thousandths}`.padStart(4, "0");
  return grouped(padded.slice(0, -3)) + `.${padded.slice(-3)}`.replace(/\.?0*$/, "");
}

/** @type {(date: Date) => string} */
const formatDay = (date) => `${date.getUTCMonth() + 1}/${date.getUTCDate()}/${date.getUTCFullYear()}`;

/** @type {(date: Date) => string} */
function formatTime(date) {
  const hours = date.getUTCHours();
  return `${hours % 12 || 12}${date.toISOString().slice(-11, -5)} ${hours < 12 ? "AM" : "PM"}`;
}

/** White space, punctuation and symbols in Unicode's default order. They come before digits and letters. */
const SIGNS = "\t\n\v\f\r _-–—,;:!¡?¿.'‘’\"“”«»()[]{}§@*/\\&#%`^°©®+<=>|~";
/** Combining accents in that order. */
const ACCENTS = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304\u0335";
/** Letters that sort as others with an accent, but do not decompose. @type {Record<string, string>} */
const LETTERS = { ß: "ss\u036f", æ: "ae\u036f", œ: "oe\u036f", ø: "o\u0338", ł: "l\u0335", đ: "d\u0335", ð: "d\u036f" };
/** Most sort keys that are remembered, and most characters of one: sorting compares each text many times. */
const [KEYS_MAX, KEY_MAX] = [4_096, 256];
/** @type {Map<string, string>} */
const letterKeys = new Map();

/** @type {(text: string) => string} */
const decomposed = (text) =>
  text
    .toLowerCase()
    .normalize("NFD")
    .replace(/[ßæœøłđð]/g, (letter) => LETTERS[letter])
    .replaceAll("и\u0306", "й");

/** @type {(sign: string) => string} */
function weight(sign) {
  const rank = SIGNS.indexOf(sign);
  if (rank >= 0) return `\x01${String.fromCharCode(rank)}`;
  if (sign >= "\u0300" && sign <= "\u036f") return "";
  if (/\p{Sc}/u.test(sign)) return `\x03${sign}`;
  return /[\p{L}\p{M}\p{N}]/u.test(sign) ? sign : `\x02${sign}`;
}

/** Orders texts without regard to accents and case. @type {(text: string) => string} */
function letterKey(text) {
  let key = letterKeys.get(text);
  if (key !== undefined) return key;
  key = /^[\dA-Za-z]*$/.test(text) ? text.toLowerCase() : decomposed(text).replace(/[^\da-z]/gu, weight);
  if (letterKeys.size === KEYS_MAX) letterKeys.clear();
  if (text.length <= KEY_MAX) letterKeys.set(text, key);
  return key;
}

/** @type {(text: string) => string} */
const accentKey = (text) =>
  decomposed(text).replace(/./gs, (sign) =>
    sign < "\u0300" || sign > "\u036f" ? "\0" : String.fromCharCode(ACCENTS.indexOf(sign) + 1 || 99),
  );

/** @type {(a: string, b: string) => number} */
const order = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** By letters, then accents, then lower case first. Letters of other scripts than Latin go by code point. @type {typeof order} */
function collate(a, b) {
  if (a === b) return 0;
  return order(letterKey(a), letterKey(b)) || order(accentKey(a), accentKey(b)) || order(b.normalize("NFD"), a.normalize("NFD"));
}

/** @typedef {[prototype: object, name: string, method: Function]} Method */

/** @type {(prototype: object, name: string, format: (value: any) => string) => Method} */
const formatter = (prototype, name, format) => [
  prototype,
  name,
  /** @this {unknown} @param {unknown} [locales] @param {object} [options] */
  function (locales, options) {
    check(name, locales, options);
    return format(this);
  },
];

/** @type {(name: string, format: (date: Date) => string) => Method} */
const dateFormatter = (name, format) => formatter(Date.prototype, name, (date) => (Number.isNaN(+date) ? "Invalid Date" : format(date)));

/** @type {(name: string, convert: (text: string) => string) => Method} */
const caseConverter = (name, convert) => [
  String.prototype,
  name,
  /** @this {string} @param {unknown} [locales] */
  function (locales) {
    // Only these languages have rules of their own.
    if (/^(az|el|hy|lt|tr)\b/i.test(`${locales}`)) check(name, locales);
    return convert(`${this}`);
  },
];

/** @type {(list: ArrayLike<any>) => string} */
const formatList = (list) => Array.from(list, (item) => item?.toLocaleString() ?? "").join();

/** The methods, and where each belongs. @type {Method[]} */
export const methods = [
  formatter(Number.prototype, "toLocaleString", (number) => formatNumber(+number)),
  formatter(BigInt.prototype, "toLocaleString", (number) => grouped(`${number}`)),
  formatter(Array.prototype, "toLocaleString", formatList),
  formatter(Object.getPrototypeOf(Uint8Array.prototype), "toLocaleString", formatList),
  dateFormatter("toLocaleDateString", formatDay),
  dateFormatter("toLocaleTimeString", formatTime),
  dateFormatter("toLocaleString", (date) => `${formatDay(date)}, ${formatTime(date)}`),
  caseConverter("toLocaleLowerCase", (text) => text.toLowerCase()),
  caseConverter("toLocaleUpperCase", (text) => text.toUpperCase()),
  [
    String.prototype,
    "localeCompare",
    /** @this {string} @param {string} other @param {unknown} [locales] @param {object} [options] */
    function (other, locales, options) {
      // All variants of English sort alike.
      check(
        "localeCompare",
        [locales ?? []].flat().map((locale) => `${locale}`.replace(/^en-[a-z]{2}$/i, "en")),
        options,
      );
      return collate(`${this}`, `${other}`);
    },
  ],
];

/** Replaces the built-in methods for good. */
export function install() {
  for (const [prototype, name, value] of methods) Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
}
