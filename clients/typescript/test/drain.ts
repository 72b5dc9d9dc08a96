/**
 * Measures how long Chromium takes to drain 10,000 queued messages from IndexedDB, with today's SDK and another bundle in turns.
 * Usage: `ROOMKEEPER_BIN=… npm run drain -w clients/typescript -- BUNDLE [ROUNDS] [TABS]`
 */
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { rolldown } from "rolldown";
import { startNodes } from "./support/cluster.js";
import { launchChromiumProfile } from "./support/launch.js";

const MESSAGES = 10_000;
const [other, rounds = "5", tabs = "1"] = process.argv.slice(2);
if (!other) throw new Error("expected the path of the bundle to compare with");

declare const transactions: { count: number };
type Result = Record<"ms" | "cpuMs" | "transactions", number>;

const { output } = await (await rolldown({ input: "src/index.ts" })).generate({ format: "esm", minify: true });
const bundles: Record<string, string> = { other: readFileSync(other, "utf8"), today: output[0].code };
const node = await startNodes(1, { ROOMKEEPER_CLUSTER_SHARDS: "1" });
const PAGE = `<!doctype html><script type="module">
  const [sdk, name] = location.hash.slice(1).split("/");
  const { transaction } = IDBDatabase.prototype;
  globalThis.transactions = { count: 0 };
  IDBDatabase.prototype.transaction = function (...args) {
    transactions.count++;
    return transaction.apply(this, args);
  };
  const { createClient } = await import("/" + sdk);
  globalThis.client = createClient({ url: "http://127.0.0.1:${node.port}", user: name, connect: false });
  globalThis.room = client.room(name);
  room.subscribe(() => room.getSnapshot());
</script>`;
const site = createServer(({ url = "" }, response) => {
  const bundle = bundles[url.slice(1)];
  response.setHeader("content-type", bundle ? "text/javascript" : "text/html").end(bundle ?? PAGE);
}).listen(0, "127.0.0.1");
const context = await launchChromiumProfile();
context.setDefaultTimeout(0);
const devTools = await context.browser()!.newBrowserCDPSession();

/** By process of the browser. */
async function cpuMs(): Promise<Map<number, number>> {
  const { processInfo } = await devTools.send("SystemInfo.getProcessInfo");
  return new Map(processInfo.map(({ id, cpuTime }) => [id, cpuTime * 1000]));
}

async function drain(sdk: string, name: string): Promise<Result> {
  const open = async () => {
    const page = await context.newPage();
    await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/#${sdk}/${name}`);
    await page.waitForFunction(() => globalThis.room !== undefined);
    return page;
  };
  await (await open()).evaluate((count) => {
    for (let at = 0; at < count; at++) room.send({ text: `message number ${at} of a long flight` });
    return client.close();
  }, MESSAGES);
  const pages = await Promise.all(Array.from({ length: Number(tabs) }, open));
  for (const page of pages) await page.waitForFunction((count) => client.outbox.getSnapshot().messages.length === count, MESSAGES);
  const before = await cpuMs();
  const start = performance.now();
  const send = async () => {
    transactions.count = 0;
    client.connect();
    await client.outbox.drained();
    if (client.outbox.getSnapshot().messages.length > 0) throw new Error("messages were refused");
    await client.close();
    return transactions.count;
  };
  const counts = await Promise.all(pages.map((page) => page.evaluate(send)));
  const ms = performance.now() - start;
  const used = [...(await cpuMs())].map(([id, after]) => after - (before.get(id) ?? 0));
  for (const page of context.pages().slice(1)) await page.close();
  const sum = (values: number[]) => values.reduce((a, b) => a + b);
  return { ms: Math.round(ms), cpuMs: Math.round(sum(used)), transactions: sum(counts) };
}

try {
  const results = { other: [] as Result[], today: [] as Result[] };
  for (let round = 0; round < Number(rounds); round++) {
    for (const [sdk, runs] of Object.entries(results)) {
      runs.push(await drain(sdk, `${sdk}-${round}`));
      console.log(sdk, runs.at(-1));
    }
  }
  for (const figure of ["ms", "cpuMs", "transactions"] as const) {
    const median = (runs: Result[]) => runs.map((run) => run[figure]).sort((a, b) => a - b)[runs.length >> 1]!;
    const ratio = median(results.today) / median(results.other);
    console.log(`median ${figure}: other ${median(results.other)}, today ${median(results.today)}, ratio ${ratio.toFixed(2)}`);
  }
} finally {
  await context.close();
  site.close();
  await node.stop();
}
