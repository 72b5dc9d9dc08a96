/** What tests do to the nodes. */
import { readFileSync } from "node:fs";
import { inject } from "vitest";
import type { Item } from "../../src/wire/protocol.js";

export function url(node: 1 | 2 | 3 = 1): string {
  return `http://127.0.0.1:${inject("port") + 10 * (node - 1)}`;
}

/** Kills the node that owns a room. */
export async function killOwner(room: string): Promise<void> {
  killNode(await ownerOf(room));
}

/** Kills the node with this address; it is started again after a second. */
export function killNode(address: string, logFile = inject("log"), signal: NodeJS.Signals = "SIGKILL"): void {
  const log = readFileSync(logFile, "utf8");
  const [, node, first] = new RegExp(`│ (\\d) +${address} .* (\\d+) +│`).exec(log) ?? [];
  const [, later] = [...log.matchAll(new RegExp(`node ${node} started again .* pid (\\d+)`, "g"))].at(-1) ?? [];
  process.kill(Number(later ?? first), signal);
}

/** Deploys an app: by default the one of that name in examples/apps. */
export async function deploy(app: string, source?: string): Promise<void> {
  source ??= readFileSync(new URL(`../../../../examples/apps/${app}.ts`, import.meta.url), "utf8");
  const body = JSON.stringify({ entry: `${app}.ts`, files: { [`${app}.ts`]: source } });
  const answer = await fetch(`http://127.0.0.1:${inject("port") + 2}/v1/apps/${app}`, {
    method: "PUT",
    headers: { "Roomkeeper-Admin": "1", "Content-Type": "application/json" },
    body,
  });
  if (!answer.ok) throw new Error(`${app} cannot be deployed: ${answer.status} ${await answer.text()}`);
}

/** Resolves when all nodes are there: a test that loses its connection on purpose cannot use another one that dies. */
export async function allReady(): Promise<void> {
  const isReady = (node: 1 | 2 | 3) => fetch(`${url(node)}/readyz`).then((answer) => answer.ok, () => false);
  while (!(await Promise.all([isReady(1), isReady(2), isReady(3)])).every(Boolean)) await new Promise((resolve) => setTimeout(resolve, 50));
}

/** Address of the node that owns a room. */
export async function ownerOf(room: string): Promise<string> {
  for (;;) {
    const { owner } = (await get(`/v1/rooms/${room}`)) as { owner?: number };
    const { nodes } = (await get("/v1/cluster")) as { nodes: { node: number; url: string }[] };
    const found = nodes.find(({ node }) => node === owner);
    // There is none for a moment after another test has killed it.
    if (found) return found.url;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** The content of all messages of a room. */
export async function logOf(room: string): Promise<unknown[]> {
  return (await itemsOf(room)).map((item) => item.data);
}

export async function itemsOf(room: string): Promise<Item[]> {
  const items: Item[] = [];
  for (let next = 1; ; ) {
    const page = (await get(`/v1/rooms/${room}/messages?limit=1000&from=${next}`)) as { items: Item[]; next: number };
    if (page.items.length === 0) return items;
    items.push(...page.items);
    next = page.next;
  }
}

/** Creates a room that keeps so many messages. */
export async function createRoom(room: string, retain_messages: number): Promise<void> {
  await get(`/v1/rooms/${room}`, { method: "PUT", body: JSON.stringify({ options: { retain_messages } }) });
}

/** Asks any node that answers. */
async function get(path: string, request: RequestInit = {}): Promise<unknown> {
  const deadline = Date.now() + 30_000;
  for (let node = 0; ; node++) {
    try {
      const answer = await fetch(`${url(((node % 3) + 1) as 1 | 2 | 3)}${path}`, { ...request, signal: AbortSignal.timeout(5_000) });
      if (answer.ok) return await answer.json();
      if (answer.status < 500) throw new Error(`GET ${path}: ${answer.status} ${await answer.text()}`);
    } catch (error) {
      if (Date.now() > deadline || (error instanceof Error && error.message.startsWith("GET"))) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
