/** The binary contains `clients/console/dist` and the client for pages without a bundler, so that building it does not need Node. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { build } from "vite";
import { expect, test } from "vitest";

import { url } from "../../typescript/test/support/nodes.js";
import { bundleClient, client } from "./bundle.js";

const root = fileURLToPath(new URL("..", import.meta.url));

test("the built console is that of the sources", async () => {
  const outDir = mkdtempSync(join(tmpdir(), "roomkeeper-console-"));
  try {
    // Vitest's own setting would build a development version.
    process.env["NODE_ENV"] = "production";
    await build({ root, logLevel: "warn", build: { outDir, emptyOutDir: true } });
    const files = (folder: string) => readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), "utf8")]);
    const isSame = JSON.stringify(files(outDir)) === JSON.stringify(files(join(root, "dist")));
    expect(isSame, "clients/console/dist is out of date: run `make console` and commit it").toBe(true);
  } finally {
    rmSync(outDir, { recursive: true });
  }
});

test("the client that nodes serve is that of the sources; pages of every site may import it", async () => {
  const built = readFileSync(join(client, "bundle/client.js"), "utf8");
  expect((await bundleClient()) === built, "clients/typescript/bundle is out of date: run `make console` and commit it").toBe(true);

  const ask = (headers = {}) => fetch(`${url()}/sdk/v1/client.js`, { headers: { Origin: "https://app.example", ...headers } });
  const answer = await ask();
  expect([answer.status, answer.headers.get("access-control-allow-origin"), answer.headers.get("content-type")]).toEqual([
    200,
    "*",
    "text/javascript; charset=utf-8",
  ]);
  expect((await answer.text()) === built, "the nodes were built before clients/typescript/bundle").toBe(true);
  const again = await ask({ "If-None-Match": answer.headers.get("etag") });
  expect([again.status, again.headers.get("access-control-allow-origin")]).toEqual([304, "*"]);
});
