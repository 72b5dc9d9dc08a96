/** The sender's program as a process, and a backend on loopback that knows only HTTP and the library of Standard Webhooks. */
import { spawn } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";
import { onTestFinished } from "vitest";

import { SECRET } from "../../../typescript/test/support/tokens.js";
import type { Notification } from "../../src/index.js";
import { node } from "./site.js";

const PROGRAM = join(import.meta.dirname, "../../dist/cli.js");

export const newSecret = (): string => `whsec_${randomBytes(32).toString("base64")}`;

/** `render` answers the requests whose signature is valid. */
export async function startProgram(pushService: string, render: (notification: Notification, response: ServerResponse) => void) {
  const secret = newSecret();
  const askedPaths = new Set<string | undefined>();
  const backend = createServer(async (request, response) => {
    askedPaths.add(request.url);
    const event = new Webhook(secret).verify(await text(request), request.headers as Record<string, string>);
    render((event as { data: Notification }).data, response);
  });
  await once(backend.listen(0, "127.0.0.1"), "listening");
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-sender-"));
  const settings = {
    listen: "127.0.0.1:0",
    secretFile: "webhook.secret",
    renderUrl: `http://127.0.0.1:${(backend.address() as AddressInfo).port}/text`,
    url: node.url,
    user: `site-${randomUUID()}`,
    key: { file: "token.key", secret: true },
    webPush: { contact: "mailto:test@example.com", services: [pushService] },
  };
  for (const [name, content] of Object.entries({ "webhook.secret": secret, "token.key": SECRET, "push.json": JSON.stringify(settings) })) {
    writeFileSync(join(folder, name), content);
  }
  const child = spawn(process.execPath, [PROGRAM, "push", join(folder, "push.json")]);
  const log = text(child.stderr);
  const closed = once(child, "close");
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await closed;
    backend.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  const { value: ready } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  if (!ready) throw new Error(await log);
  const url = ready.replace("Ready: ", "");

  /** Returns the status. */
  async function post(event: object, signer = secret): Promise<number> {
    const [id, time, body] = [randomUUID(), new Date(), JSON.stringify(event)];
    const headers = {
      "webhook-id": id,
      "webhook-timestamp": String(Math.floor(time.getTime() / 1000)),
      "webhook-signature": new Webhook(signer).sign(id, time, body),
    };
    return (await fetch(`${url}/events`, { method: "POST", headers, body })).status;
  }

  async function stop(): Promise<{ code: number; log: string }> {
    child.kill("SIGTERM");
    const [code] = await closed;
    return { code, log: await log };
  }

  return { url, secret, askedPaths, post, stop };
}
