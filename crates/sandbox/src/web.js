// The web APIs of apps, as the WHATWG standards define them. web.rs parses and encodes; QuickJS has `atob`, `btoa` and `DOMException`.
// clients/app/src/globals.d.ts declares the same, and examples/test/runtime.test.ts compares both with Node.js.

/** The functions of web.rs. @type {Record<string, Function>} */
let natives;

/** @type {(value: unknown) => string} */
const text = (value) => `${value}`.toWellFormed();

class TextEncoder {
  get encoding() {
    return "utf-8";
  }

  /** @type {(input?: string) => Uint8Array} */
  encode(input = "") {
    return natives.encode(text(input));
  }

  /** @type {(input: string, target: Uint8Array) => { read: number, written: number }} */
  encodeInto(input, target) {
    const bytes = natives.encode(text(input));
    let written = Math.min(bytes.length, target.length);
    // Back to the first byte of a character.
    while ((bytes[written] & 0xc0) === 0x80) written--;
    const fitting = bytes.subarray(0, written);
    target.set(fitting);
    return { read: natives.decode(fitting, false)[0].length, written };
  }
}

class TextDecoder {
  #fatal;
  #ignoreBOM;
  /** The bytes of a character that the last chunk cut. @type {Uint8Array | undefined} */
  #cut;
  #hasBegun = false;

  /** @param {string} label @param {{ fatal?: boolean, ignoreBOM?: boolean }} [options] */
  constructor(label = "utf-8", options = undefined) {
    if (!/^\s*(unicode-1-1-utf-8|utf-?8)\s*$/i.test(label)) throw new RangeError(`TextDecoder("${label}"): apps decode only utf-8`);
    this.#fatal = Boolean(options?.fatal);
    this.#ignoreBOM = Boolean(options?.ignoreBOM);
  }

  get encoding() {
    return "utf-8";
  }

  get fatal() {
    return this.#fatal;
  }

  get ignoreBOM() {
    return this.#ignoreBOM;
  }

  /** @type {(input?: ArrayBuffer | ArrayBufferView, options?: { stream?: boolean }) => string} */
  decode(input = new ArrayBuffer(0), options = undefined) {
    const isView = ArrayBuffer.isView(input);
    if (!isView && !(input instanceof ArrayBuffer)) throw new TypeError("decode(input): expected an ArrayBuffer or a view of one");
    const chunk = isView ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input);
    let bytes = chunk;
    if (this.#cut) {
      bytes = new Uint8Array(this.#cut.length + chunk.length);
      bytes.set(this.#cut);
      bytes.set(chunk, this.#cut.length);
    }
    const isStream = Boolean(options?.stream);
    const [decoded, isValid, left] = natives.decode(bytes, isStream);
    const hasBom = !this.#hasBegun && !this.#ignoreBOM && decoded.startsWith("\ufeff");
    this.#cut = left > 0 ? bytes.slice(-left) : undefined;
    this.#hasBegun = isStream && (this.#hasBegun || decoded !== "");
    if (this.#fatal && !isValid) throw new TypeError("The encoded data was not valid for encoding utf-8");
    return hasBom ? decoded.slice(1) : decoded;
  }
}

/** Ties parameters to their URL, and replaces their pairs. @type {(params: URLSearchParams, query: string, changed: Function) => void} */
let attach;

class URLSearchParams {
  /** @type {[string, string][]} */
  #pairs;
  /** @type {Function | undefined} */
  #changed;

  static {
    attach = (params, query, changed) => {
      params.#pairs = natives.parseQuery(query.slice(1));
      params.#changed = changed;
    };
  }

  /** @param {string | Record<string, string> | Iterable<Iterable<string>>} init */
  constructor(init = "") {
    if (typeof init !== "object" || init === null) {
      this.#pairs = natives.parseQuery(text(init).replace(/^\?/, ""));
      return;
    }
    this.#pairs = Array.from(Symbol.iterator in init ? init : Object.entries(init), (pair) => {
      const parts = typeof pair === "string" ? [] : Array.from(pair, text);
      if (parts.length !== 2) throw new TypeError("URLSearchParams(init): each pair must be [name, value]");
      return parts;
    });
  }

  get size() {
    return this.#pairs.length;
  }

  /** @type {(name: string, value?: string) => (pair: [string, string]) => boolean} */
  #matching(name, value) {
    const key = text(name);
    return (pair) => pair[0] === key && (value === undefined || pair[1] === text(value));
  }

  /** @type {(name: string, value: string) => void} */
  append(name, value) {
    this.#pairs.push([text(name), text(value)]);
    this.#changed?.();
  }

  /** @type {(name: string, value?: string) => void} */
  delete(name, value) {
    const matches = this.#matching(name, value);
    this.#pairs = this.#pairs.filter((pair) => !matches(pair));
    this.#changed?.();
  }

  /** @type {(name: string) => string | null} */
  get(name) {
    return this.#pairs.find(this.#matching(name))?.[1] ?? null;
  }

  /** @type {(name: string) => string[]} */
  getAll(name) {
    return this.#pairs.filter(this.#matching(name)).map((pair) => pair[1]);
  }

  /** @type {(name: string, value?: string) => boolean} */
  has(name, value) {
    return this.#pairs.some(this.#matching(name, value));
  }

  /** @type {(name: string, value: string) => void} */
  set(name, value) {
    const matches = this.#matching(name);
    const first = this.#pairs.findIndex(matches);
    this.#pairs = this.#pairs.filter((pair) => !matches(pair));
    this.#pairs.splice(first < 0 ? this.#pairs.length : first, 0, [text(name), text(value)]);
    this.#changed?.();
  }

  sort() {
    this.#pairs.sort(([a], [b]) => (a < b ? -1 : Number(a > b)));
    this.#changed?.();
  }

  /** @type {(visit: (value: string, name: string, params: URLSearchParams) => void, thisArg?: unknown) => void} */
  forEach(visit, thisArg) {
    for (const [name, value] of this) visit.call(thisArg, value, name, this);
  }

  *entries() {
    for (let at = 0; at < this.#pairs.length; at++) yield [...this.#pairs[at]];
  }

  *keys() {
    for (const [name] of this) yield name;
  }

  *values() {
    for (const [, value] of this) yield value;
  }

  [Symbol.iterator]() {
    return this.entries();
  }

  toString() {
    return natives.formatQuery(this.#pairs);
  }
}

/** @type {(url: unknown, base?: unknown) => Record<string, string> | undefined} */
const parseUrl = (url, base) => natives.parseUrl(text(url), base === undefined ? undefined : text(base));

/** @type {(url: unknown) => never} */
function invalid(url) {
  throw Object.assign(new TypeError("Invalid URL"), { code: "ERR_INVALID_URL", input: text(url) });
}

class URL {
  /** @type {Record<string, string>} */
  #parts;
  /** @type {URLSearchParams | undefined} */
  #params;

  static {
    for (const name of ["href", "protocol", "username", "password", "host", "hostname", "port", "pathname", "search", "hash"]) {
      Object.defineProperty(URL.prototype, name, {
        enumerable: true,
        configurable: true,
        get() {
          return this.#parts[name];
        },
        set(value) {
          if (name === "href") this.#parts = parseUrl(value) ?? invalid(value);
          else this.#change(name, text(value));
          if (this.#params) this.#attach();
        },
      });
    }
  }

  /** @param {string | URL} url @param {string | URL} [base] */
  constructor(url, base = undefined) {
    this.#parts = parseUrl(url, base) ?? invalid(url);
  }

  /** @type {(url: string | URL, base?: string | URL) => boolean} */
  static canParse(url, base) {
    return parseUrl(url, base) !== undefined;
  }

  /** @type {(url: string | URL, base?: string | URL) => URL | null} */
  static parse(url, base) {
    return URL.canParse(url, base) ? new URL(url, base) : null;
  }

  /** @type {(name: string, value: string) => void} */
  #change(name, value) {
    this.#parts = natives.changeUrl(this.#parts.href, name, value) ?? this.#parts;
  }

  #attach() {
    attach(this.#params, this.#parts.search, () => this.#change("search", `${this.#params}`));
  }

  get origin() {
    return this.#parts.origin;
  }

  get searchParams() {
    if (!this.#params) {
      this.#params = new URLSearchParams();
      this.#attach();
    }
    return this.#params;
  }

  toString() {
    return this.#parts.href;
  }

  toJSON() {
    return this.#parts.href;
  }
}

/** Most bytes of one `getRandomValues`, by the standard. */
const RANDOM_MAX = 65_536;

const crypto = {
  /** @type {() => string} */
  randomUUID: () => natives.randomUUID(),

  /** @type {<View extends ArrayBufferView>(array: View) => View} */
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array) || !/int/i.test(array[Symbol.toStringTag])) {
      throw new DOMException("getRandomValues(array): expected a typed array of integers", "TypeMismatchError");
    }
    if (array.byteLength > RANDOM_MAX) {
      throw new DOMException(`getRandomValues(array): expected at most ${RANDOM_MAX} bytes`, "QuotaExceededError");
    }
    new Uint8Array(array.buffer, array.byteOffset, array.byteLength).set(natives.randomBytes(array.byteLength));
    return array;
  },
};

/** Adds the globals. @type {(functions: Record<string, Function>) => void} */
export function install(functions) {
  natives = functions;
  for (const [name, value] of Object.entries({ TextEncoder, TextDecoder, URL, URLSearchParams, crypto, self: globalThis })) {
    Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
    if (value.prototype) Object.defineProperty(value.prototype, Symbol.toStringTag, { value: name, configurable: true });
  }
}
