/** What the author of an app sees in the terminal while `roomkeeper dev --apps` runs. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

import { startNodes } from "../../clients/typescript/test/support/cluster.js";

test("a file that is saved runs at once, and its mistakes are printed with file and line", async () => {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-apps-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const save = (handler: string) =>
    writeFileSync(join(folder, "echo.ts"), `import { app } from "roomkeeper:app";\nexport default app({ on: { ask() { ${handler} } } });`);
  save("return 1");
  const { port, log, stop } = await startNodes(1, {}, "--apps", folder);
  onTestFinished(stop);
  const printed = (text: RegExp) => expect.poll(() => readFileSync(log, "utf8")).toMatch(text);
  const ask = async () => {
    const body = JSON.stringify({ messages: [{ id: crypto.randomUUID(), data: { type: "ask" } }] });
    const headers = { "content-type": "application/json" };
    return (await fetch(`http://127.0.0.1:${port}/v1/rooms/echo:a/messages`, { method: "POST", headers, body })).json();
  };
  await expect.poll(ask).toMatchObject({ answers: [1] });

  save("let a: = 2");
  await printed(/echo stays as it was: .*echo\.ts:2:/);
  expect(await ask()).toMatchObject({ answers: [1] });

  save("console.log('so far'); null.a");
  await expect.poll(ask).toMatchObject({ error: { code: "invalid" } });
  const lines = /so far[^]*echo\.ts:2: TypeError/;
  await printed(lines);
  const logs = ["app", "logs", "echo", "--admin", `127.0.0.1:${port + 2}`];
  expect(execFileSync(process.env["ROOMKEEPER_BIN"]!, logs, { env: {}, encoding: "utf8" })).toMatch(lines);

  save("return 3");
  await expect.poll(ask).toMatchObject({ answers: [3] });
});
