/** The reference library of Standard Webhooks verifies what a node sends. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { Webhook } from "standardwebhooks";
import { expect, onTestFinished, test } from "vitest";

import { allReady, url } from "../../clients/typescript/test/support/nodes.js";

async function roomkeeper(...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.env["ROOMKEEPER_BIN"]!, args, { env: { ROOMKEEPER_URL: url() } });
  return stdout.trim();
}

test("standardwebhooks verifies a request with the printed secret, and refuses a changed body", async () => {
  const requests: { body: string; headers: Record<string, string> }[] = [];
  const server = createServer(async (request, response) => {
    requests.push({ body: (await buffer(request)).toString(), headers: request.headers as Record<string, string> });
    response.end();
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await Promise.all([once(server, "listening"), allReady()]);

  const receiver = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const verifier = new Webhook(await roomkeeper("webhook", "add", "verified", "--rooms", "signed:*", "--url", receiver));
  onTestFinished(async () => void (await roomkeeper("webhook", "remove", "verified")));
  const data = { text: "Grüße 👋" };
  await roomkeeper("room", "publish", "signed:a", "--data", JSON.stringify(data));
  await expect.poll(() => requests).not.toEqual([]);

  const { body, headers } = requests[0]!;
  expect(verifier.verify(body, headers)).toMatchObject({ type: "room.items", data: { room: "signed:a", items: [{ offset: 1, data }] } });
  expect(() => verifier.verify(body.replace("Grüße", "Gruesse"), headers)).toThrow();
});
