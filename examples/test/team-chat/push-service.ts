/** A push service on loopback. It also holds the browsers' keys, so it decrypts what the backend sends (RFC 8291). */
import { createDecipheriv, createECDH, hkdfSync, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";

import type { Notice } from "../../team-chat/app/model.js";

const SALT_BYTES = 16;
/** The salt, the record size, and the length of the sender's key. */
const HEADER_BYTES = 21;
const KEY_BYTES = 65;
const TAG_BYTES = 16;

export async function startPushService() {
  const device = createECDH("prime256v1");
  const publicKey = device.generateKeys();
  const auth = randomBytes(16);

  function decrypt(body: Buffer): Notice {
    const senderKey = body.subarray(HEADER_BYTES, HEADER_BYTES + KEY_BYTES);
    const info = Buffer.concat([Buffer.from("WebPush: info\0"), publicKey, senderKey]);
    const secret = Buffer.from(hkdfSync("sha256", device.computeSecret(senderKey), auth, info, 32));
    const derive = (name: string, bytes: number) =>
      Buffer.from(hkdfSync("sha256", secret, body.subarray(0, SALT_BYTES), `Content-Encoding: ${name}\0`, bytes));
    const cipher = createDecipheriv("aes-128-gcm", derive("aes128gcm", 16), derive("nonce", 12)).setAuthTag(body.subarray(-TAG_BYTES));
    const padded = Buffer.concat([cipher.update(body.subarray(HEADER_BYTES + KEY_BYTES, -TAG_BYTES)), cipher.final()]);
    return JSON.parse(padded.subarray(0, padded.lastIndexOf(2)).toString());
  }

  const received: (Notice & { device: string })[] = [];
  const headers: IncomingHttpHeaders[] = [];
  /** The HTTP status for a device, if it is not 201. */
  const statuses = new Map<string, number>();
  const server = createServer(async (request, response) => {
    const name = request.url!.slice(1);
    headers.push(request.headers);
    received.push({ device: name, ...decrypt(await buffer(request)) });
    response.writeHead(statuses.get(name) ?? 201).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());

  /** As `JSON.stringify` writes a browser's subscription. */
  const subscriptionOf = (name: string) => ({
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}/${name}`,
    keys: { p256dh: publicKey.toString("base64url"), auth: auth.toString("base64url") },
  });
  return { received, headers, statuses, subscriptionOf };
}
