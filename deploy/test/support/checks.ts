/** What every kind of installation must do. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";

import { repository } from "./dist.js";
import type { Network } from "./network.js";

/** Runs the command line where a node runs, as its operator would. */
export interface Operator {
  roomkeeper(...args: string[]): Promise<string>;
  /** Returns the path there of a file in the repository's folder `examples`. */
  example(path: string): Promise<string>;
}

export interface Status {
  nodes: { node: number; url: string; zone: string | null; owned: number }[];
  shards: unknown[];
}

/** Throws unless the cluster is healthy. */
export async function status(operator: Operator): Promise<Status> {
  return JSON.parse(await operator.roomkeeper("status", "--json"));
}

/** Waits until the cluster is healthy, with this many nodes. */
export async function expectHealthy(operator: Operator, nodes: number): Promise<void> {
  await expect.poll(async () => (await status(operator)).nodes).toHaveLength(nodes);
}

export async function publish(operator: Operator, text: string): Promise<void> {
  await operator.roomkeeper("room", "publish", "lobby", text);
}

export async function expectMessage(operator: Operator, text: string): Promise<void> {
  expect(await operator.roomkeeper("room", "tail", "lobby", "--from", "beginning", "--count", "1")).toContain(text);
}

/** Only the file's name matches the query. */
export async function expectFileFound(operator: Operator): Promise<void> {
  await operator.roomkeeper("room", "publish", "shared", "the source", "--file", await operator.example("apps/clock.ts"));
  const { size } = statSync(join(repository, "examples/apps/clock.ts"));
  const hit = JSON.parse(await operator.roomkeeper("room", "--json", "search", "shared", "clock"));
  expect(hit.message).toMatchObject({ data: "the source", files: [{ name: "clock.ts", size }] });
}

/** Apps run in a child process, which a sandbox could prevent. */
export async function expectAppRuns(operator: Operator): Promise<void> {
  await operator.roomkeeper("app", "deploy", await operator.example("apps/clock.ts"));
  const start = (entry: string) =>
    operator.roomkeeper("room", "publish", "clock:ann", "--data", JSON.stringify({ type: "start", entry, at: Date.now() }));
  await start("first");
  await expect(start("second")).rejects.toThrow("first is still running");
}

export async function expectConsole(network: Network, url: string, ca: string): Promise<void> {
  const page = await network.get(`${url}/`, ca);
  expect(page).toContain("<title>Roomkeeper</title>");
  const [, script = "no script"] = /<script[^>]* src="([^"]+)"/.exec(page) ?? [];
  expect(await network.get(new URL(script, url).href, ca)).toContain("WebSocket");
}
