/** `roomkeeper import slack` against a cluster, with servers on loopback in place of Slack's. The crate `slack` tests the conversion. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";

import { allReady, url } from "../../clients/typescript/test/support/nodes.js";

const run = promisify(execFile);
const USERS = ["ann", "bob", "cy"].map((name, index) => ({ id: `U${index + 1}`, name }));

async function roomkeeper(...args: string[]): Promise<string> {
  const { stdout, stderr } = await run(process.env["ROOMKEEPER_BIN"]!, args, { env: { ROOMKEEPER_URL: url() } });
  return stdout + stderr;
}

/** Packs these JSON files, and imports them with all users mapped. */
async function importSlack(files: Record<string, unknown>, ...flags: string[]): Promise<string> {
  const cwd = await mkdtemp(join(tmpdir(), "slack-"));
  onTestFinished(() => rm(cwd, { recursive: true }));
  const map = Object.fromEntries(USERS.map(({ id, name }) => [id, name]));
  for (const [name, content] of Object.entries({ ...files, "users.json": USERS, "map.json": map })) {
    await mkdir(dirname(join(cwd, "export", name)), { recursive: true });
    await writeFile(join(cwd, "export", name), JSON.stringify(content));
  }
  await Promise.all([run("python3", ["-m", "zipfile", "-c", "export.zip", "export"], { cwd }), allReady()]);
  return roomkeeper("import", "slack", join(cwd, "export.zip"), "--users", join(cwd, "export/map.json"), ...flags);
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const message = (second: number, text: string, more = {}) => ({ ts: `${1767258000 + second}.000100`, user: "U1", text, ...more });

async function textsOf(room: string, user: string): Promise<string[] | number> {
  const response = await fetch(`${url()}/v1/rooms/${room}/messages?current=true&user=${user}`);
  if (!response.ok) return response.status;
  const { items } = (await response.json()) as { items: { data: { text: string } }[] };
  return items.map(({ data }) => data.text);
}

test("a later export is a delta, and a second run changes nothing", async () => {
  const exportOf = (members: string[], messages: object[]) => ({
    "groups.json": [{ id: "G1", name: "plans", created: 1767258000, members }],
    "plans/2026-01-01.json": messages,
  });
  await importSlack(exportOf(["U1", "U2"], [message(1, "one")]), "--prefix", "delta.");
  const later = exportOf(["U1", "U3"], [message(1, "uno", { edited: { ts: "1767258009.000000" } }), message(2, "two")]);
  expect(await importSlack(later, "--prefix", "delta.")).toContain("got 2 items and had 1 already. Changed 2 grants");
  expect([await textsOf("delta.group:G1", "cy"), await textsOf("delta.group:G1", "bob")]).toEqual([["uno", "two"], 403]);

  const before = await roomkeeper("room", "export", "delta.group:G1");
  await importSlack(later, "--prefix", "delta.");
  expect(await roomkeeper("room", "export", "delta.group:G1")).toBe(before);
});

test("a direct conversation is in the room that the backend opens for its two users", async () => {
  const files = { "dms.json": [{ id: "D1", members: ["U1", "U2"] }], "D1/2026-01-01.json": [message(1, "psst")] };
  expect(await importSlack(files, "--prefix", "pair.")).toContain("which need --backend (1)");
  await importSlack(files, "--prefix", "pair.", "--backend", "site");
  const body = JSON.stringify({ user: "bob", other: "ann", prefix: "pair.dm:" });
  const { room } = (await (await fetch(`${url()}/v1/direct?user=site`, { method: "POST", body })).json()) as { room: string };
  expect([await textsOf(room, "bob"), await textsOf(room, "cy")]).toEqual([["psst"], 403]);
});

test("files come from one origin, once, and their token goes nowhere", async () => {
  const requests: string[] = [];
  const elsewhere = await serve((_, response) => response.end(String(requests.push("elsewhere"))));
  const origin = await serve((request, response) => {
    requests.push(request.url!);
    if (request.url!.startsWith("/moved")) response.writeHead(302, { location: elsewhere });
    response.end("bytes");
  });
  const files = [`${origin}/a`, `${origin}/moved`, `${elsewhere}/b`].map((address) => ({
    name: "a.txt",
    url_private: `${address}?t=secret`,
  }));
  const archive = { "channels.json": [{ id: "C1", name: "docs", members: ["U1"] }], "docs/2026-01-01.json": [message(1, "", { files })] };
  const flags = ["--prefix", "files.", "--files", "--files-origin", origin];
  await importSlack(archive, ...flags, "--dry-run");
  const report = await importSlack(archive, ...flags);
  await importSlack(archive, ...flags);

  expect(requests).toEqual(["/a?t=secret", "/moved?t=secret"]);
  expect(report).toContain("files; their messages name them (2)");
  const stored = await roomkeeper("room", "export", "files.group:C1");
  expect(stored).toContain(`"data_b64":"${btoa("bytes")}"`);
  expect(report + stored).not.toContain("secret");
});
