/** An app behaves alike on a node and in memory, its web APIs give the values of Node.js, and its types declare what there is. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";

import { app, refuse, rooms, send, table, tell } from "../../clients/app/src/index.js";
import { type AppNode, Project, packageFolder, run, startNode } from "./support/apps.js";
import { repository } from "./support/program.js";

/** Expressions whose value is that of plain Node.js with the locale en-US in UTC. `thrown(f)` is the name of what `f` throws. */
const AS_IN_NODE_JS = [
  "self === globalThis",
  '[btoa("aÿ"), atob(" YQ "), thrown(() => btoa("€")), thrown(() => atob("!"))]',
  "/^[\\da-f]{8}-[\\da-f]{4}-4[\\da-f]{3}-[89ab][\\da-f]{3}-[\\da-f]{12}$/.test(crypto.randomUUID())",
  "crypto.randomUUID() === crypto.randomUUID()",
  "((all) => [crypto.getRandomValues(all.subarray(1, 9)).some(Boolean), all[0], all[9]])(new Uint32Array(10))",
  "[new Float32Array(1), new Uint8Array(65537)].map((array) => thrown(() => crypto.getRandomValues(array)))",
  '[...new TextEncoder().encode("aé😀\\ud800\\0"), new TextEncoder().encode().length]',
  '[0, 2, 3, 6, 7, 9].map((size) => new TextEncoder().encodeInto("aé😀", new Uint8Array(size)))',
  "[[239, 187, 191, 97], [97, 255, 226, 130], [237, 160, 128], [0]].map((bytes) => new TextDecoder().decode(new Uint8Array(bytes)))",
  "new TextDecoder().decode(new DataView(new Uint8Array([97, 98, 99]).buffer, 1, 1)) + new TextDecoder().decode()",
  'new TextDecoder("utf-8", { ignoreBOM: true }).decode(new Uint8Array([239, 187, 191]).buffer)',
  'thrown(() => new TextDecoder("utf8", { fatal: true }).decode(new Uint8Array([255])))',
  `((decoder) => [...[239, 187, 191, 240, 159, 152, 128, 195].map((byte) => decoder.decode(Uint8Array.of(byte), { stream: true })),
    decoder.decode()])(new TextDecoder())`,
  `["HTTP://u:p@Bücher.example:80/a/../b c?q=ä#h", "https://[::1]:8/", "http://0x7f.1", "mailto:a@b.c", "ws://a\\\\b"].map((text) => {
    const { href, origin, protocol, username, password, host, hostname, port, pathname, search, hash } = new URL(text);
    return [href, origin, protocol, username, password, host, hostname, port, pathname, search, hash];
  })`,
  '[new URL("../c?d", new URL("https://a.b/x/y/z")).toJSON(), String(new URL("//c", "http://a")), URL.canParse("a"), URL.canParse("a:")]',
  '["", "a b", "http://", "http://a:99999", "http://a b"].map((text) => thrown(() => new URL(text)))',
  'Object.assign(new URL("http://a/"), { protocol: "https", hostname: "b", port: "x", pathname: "c d", hash: "e", username: "f" }).href',
  `((url) => {
    const params = url.searchParams;
    params.append("b", "ä &");
    const appended = url.href;
    url.search = "c=3";
    const seen = [...params];
    params.delete("c");
    return [appended, seen, url.href];
  })(new URL("http://a/?a=1#h"))`,
  `((params) => {
    params.set("b", "4");
    params.delete("a", "1");
    params.sort();
    return [String(params), params.size, params.get("x"), params.getAll("a"), params.has("a", "1"), [...params.keys()]];
  })(new URLSearchParams("?b=1&a=1&b=2&a=%ff+%zz&c"))`,
  '[{ a: 1 }, [["a", "*~"]], new Map([["a", "b"]])].map((init) => String(new URLSearchParams(init)))',
  `((value) => {
    value.self = value;
    const copy = structuredClone(value);
    const { date, map, view, bytes, error, holes, pattern } = copy;
    return [copy !== value, copy.self === copy, +date, [...map.get(1)], view.byteOffset, [...bytes], error.name, error.cause, 0 in holes, String(pattern)];
  })({ date: new Date(5), map: new Map([[1, new Set([2])]]), view: new DataView(new ArrayBuffer(4), 1), bytes: Int16Array.of(1, -2),
    error: new RangeError("a", { cause: 1 }), holes: [, 1], pattern: /a/gi })`,
  "[() => 1, Symbol(), { a: new WeakMap() }].map((value) => thrown(() => structuredClone(value)))",
  "Object.keys(structuredClone(JSON.parse('{\"__proto__\": 1}'))).concat(structuredClone(new (class { a = 1 })()).constructor.name)",
  "((buffer) => [structuredClone(buffer, { transfer: [buffer] }).byteLength, buffer.byteLength])(new ArrayBuffer(3))",
  '[0, -0, 1234.5, -1234567.8915, 1.0005, 999.9996, 1e-7, 1e21, 100, NaN, -Infinity, -1234n, [1000, null]].map((n) => n.toLocaleString("en-US"))',
  `[1798245000000, 1767355445000, NaN].flatMap((time) => ["toLocaleString", "toLocaleDateString", "toLocaleTimeString"]
    .map((method) => new Date(time)[method]("en-US", { timeZone: "UTC" })))`,
  `["b", "A", "a", "B", "ä", "Ab", "á", "à", "a b", "a-b", "a_b", "10", "9", "Zoë", "zoe", "Öl", "ol", "øl", "ß", "ss", "st", "Яна", "юля", "😀", ""]
    .sort((a, b) => a.localeCompare(b, "en"))`,
  '["Ä".toLocaleLowerCase("de"), "i".toLocaleUpperCase("en")]',
  'Object.keys(Object.assign({}, { hasOwnProperty: 1, isPrototypeOf: 1 })).concat(Object.assign(new Error(), { toString: () => "a" }) + "")',
];

/** Statements at which an event fails. */
const FAILING = [
  "[1].forEach(async () => { throw new Error() })",
  "new Promise(() => { throw new Error() })",
  "(async () => { await new Promise(() => {}) })()",
  "Promise.resolve().then(() => {})",
  '(async () => refuse("no"))()',
  'try { refuse("no") } catch {}',
  'send("😀".slice(0, 1))',
  'send({ ["😀".slice(1)]: 1 })',
  'return "😀".slice(0, 1)',
  'tell("same:b", { type: "noted", text: "😀".slice(0, 1) })',
  'send(JSON.parse("[".repeat(65) + "]".repeat(65)))',
  'tell("same:b", { type: "noted" }, NaN)',
  'tell("same:b", { type: "noted" }, "5")',
  'return "a".repeat(70000)',
  'rows.set("a".repeat(1020), 1)',
  'for (const key of "abcde") rows.set(key, "a".repeat(60000))',
  'new Date(0).toLocaleDateString("en-CA")',
  'new Date(0).toLocaleTimeString(undefined, { timeZone: "Europe/Berlin" })',
  '(1).toLocaleString("en-US", { style: "currency", currency: "USD" })',
  '[1].toLocaleString("de")',
  '"a".localeCompare("A", "en", { sensitivity: "base" })',
  '"I".toLocaleLowerCase("tr")',
  'new TextDecoder("utf-16le")',
  "new Intl.NumberFormat()",
  "setTimeout(() => {})",
  "Buffer.alloc(1)",
  "crypto.subtle.digest",
  "console.table([])",
  'eval("1")',
  'new Function("")',
  "globalThis.added = 1",
];

/** Statements that return true on a node and in memory, though not in plain Node.js. */
const TRUE_IN_APPS = [
  "return Date.now() === context.now && +new Date() === context.now",
  "return new Date(0).getHours() === 0",
  'send(JSON.parse("[".repeat(64) + "]".repeat(64))); send("\\\\ud83d😀"); return true',
  'for (const delay of [-1996, 0.25, -Infinity]) tell("same:b", { type: "noted" }, delay); return true',
  "(async () => rows.set('a', 1))(); return true",
];

/** Each global with its members, as `URL.canParse` and `URL.prototype.href`. Those of JavaScript itself go with the version of Node.js. */
const SURFACE = `Object.getOwnPropertyNames(globalThis).filter((name) => !name.startsWith("__")).flatMap((name) => {
  const members = (object, prefix) => Object.getOwnPropertyNames(object ?? {})
    .filter((key) => !["length", "name", "prototype", "constructor"].includes(key) && (prefix.endsWith("prototype") || object[key]))
    .map((key) => prefix + "." + key);
  const isWeb = /^(Text|URL|crypto|console)/.test(name);
  return isWeb ? [name, ...members(globalThis[name], name), ...members(globalThis[name].prototype, name + ".prototype")] : name;
})`;

const HELPERS = 'const rows = table("rows"); const thrown = (code) => { try { code() } catch (error) { return error.name } };';

let node: AppNode;

beforeAll(async () => {
  node = await startNode();
});
afterAll(() => node.stop());

const FAILED = Symbol("failed");

/** Makes a handler of each body. Returns for each what it answers on the node, and in memory. */
async function answers(bodies: string[]): Promise<{ body: string; onNode: unknown; inMemory: unknown }[]> {
  const handlers = bodies.map((body, index) => `e${index}(_, context) { ${body} }`).join(",\n");
  const definition = `app({ on: { ${handlers} }, told: { noted() {} } })`;
  const project = new Project();
  project.write("same.js", `import { app, refuse, send, table, tell } from "roomkeeper:app";\n${HELPERS}\nexport default ${definition};`);
  expect(await node.app(["deploy", join(project.folder, "same.js")])).toMatchObject({ code: 0 });
  const load = new Function("app", "refuse", "send", "table", "tell", `${HELPERS} return ${definition}`);
  const memory = rooms({ same: load(app, refuse, send, table, tell) });
  const inMemory = (type: string) => {
    try {
      return memory.publish("same:a", { type });
    } catch {
      return FAILED;
    }
  };
  const found = [];
  for (const [index, body] of bodies.entries()) {
    const { answers, error } = await node.publish(`same:${index}`, { type: `e${index}` });
    found.push({ body, onNode: error?.code === "invalid" ? FAILED : (error ?? answers?.[0]), inMemory: inMemory(`e${index}`) });
  }
  return found;
}

test("web APIs and locale methods give the values of Node.js", async () => {
  for (const { body, onNode, inMemory } of await answers(AS_IN_NODE_JS.map((code) => `return ${code}`))) {
    const expected = new Function("table", "self", `${HELPERS} ${body}`)(table, globalThis);
    expect.soft({ onNode, inMemory }, body).toEqual({ onNode: expected, inMemory: expected });
  }
});

test("what fails on a node fails in memory", async () => {
  for (const { body, ...both } of await answers(FAILING)) expect.soft(both, body).toEqual({ onNode: FAILED, inMemory: FAILED });
});

test("clock, time zone, delays and limits are the same on a node and in memory", async () => {
  vi.stubEnv("TZ", "Asia/Tokyo");
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const { body, ...both } of await answers(TRUE_IN_APPS)) expect.soft(both, body).toEqual({ onNode: true, inMemory: true });
  expect(new Date(0).getHours()).toBe(9);
});

test("a node has all that there is in memory, and the types of the docs declare exactly its web APIs", async () => {
  const [surface] = await answers([`return ${SURFACE}`]);
  const [onNode, inMemory] = [surface!.onNode as string[], surface!.inMemory as string[]];
  expect(inMemory.filter((name) => !onNode.includes(name))).toEqual([]);
  const isWeb = (name: string) => /^(Text|URL|crypto|console|self|atob|btoa|structuredClone|DOMException)/.test(name);
  expect(onNode.filter((name) => isWeb(name) && !inMemory.includes(name))).toEqual([]);

  const project = new Project("@roomkeeper/app");
  const docs = readFileSync(join(repository, "docs/apps.md"), "utf8");
  project.write("tsconfig.json", /```json\n([^`]*compilerOptions[^`]*)```/.exec(docs)![1]!);
  const owners = ["crypto", "console", "URL", ...onNode.filter((name) => /^(Text|URL)\w*$/.test(name)).map((name) => `${name}.prototype`)];
  const membersOf = (owner: string) => onNode.filter((name) => name.replace(/\.\w+$/, "") === owner && name !== owner);
  const lines = [
    ...onNode.filter(isWeb).map((name) => `${name};`),
    // Fails to compile if the types declare a member that the node lacks.
    ...owners.map((owner) => {
      const members = membersOf(owner).map((name) => `${name.split(".").at(-1)}: 1`);
      return `({ ${members.join()} }) satisfies Record<Exclude<keyof typeof ${owner}, symbol | "prototype">, 1>;`;
    }),
    ...["setTimeout", "fetch", "process", "Buffer", "window", "performance", "queueMicrotask"].map(
      (name) => `// @ts-expect-error\n${name};`,
    ),
  ];
  project.write("apps/all.ts", `import { app } from "roomkeeper:app";\n${lines.join("\n")}\nexport default app({});`);
  expect(await run(join(packageFolder("typescript"), "bin/tsc"), ["-p", project.folder])).toEqual({ code: 0, said: "" });
});
