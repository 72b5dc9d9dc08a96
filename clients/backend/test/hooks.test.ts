import { createHmac } from "node:crypto";
import { expect, test } from "vitest";

import { answerCheck, WebhookError, WebhookSecret } from "../src/index.js";

const KEY = Buffer.alloc(32, 1);
const SECRET = `whsec_${KEY.toString("base64")}`;
const OTHER = `whsec_${"A".repeat(32)}`;
const EVENT = { type: "room.cleared" };
const CHECK = { room: "room", from: "zoë", messages: [{ id: "a" }, { id: "b" }] };
const secret = new WebhookSecret(SECRET);

function signed(content, { ageSeconds = 0, appended = "" } = {}) {
  const body = JSON.stringify(content);
  const timestamp = String(Math.floor(Date.now() / 1000) - ageSeconds);
  const signature = createHmac("sha256", KEY).update(`id.${timestamp}.${body}`).digest("base64");
  const headers = { "Webhook-Id": "id", "Webhook-Timestamp": timestamp, "Webhook-Signature": `v1,former v1,${signature}` };
  return new Request("http://127.0.0.1/", { method: "POST", headers, body: body + appended });
}

test("any of several secrets may match", async () => {
  expect(await new WebhookSecret([OTHER, SECRET]).verify(signed(EVENT))).toEqual(EVENT);
  expect(await new WebhookSecret(`${SECRET}\n${OTHER}\n`).verifyCheck(signed(CHECK))).toEqual(CHECK);
});

test("unsigned, changed, stale, huge and misdirected requests are refused", async () => {
  for (const request of [
    new Request("http://127.0.0.1/"),
    signed(EVENT, { appended: " " }),
    signed(EVENT, { ageSeconds: 3600 }),
    signed(CHECK),
  ]) {
    await expect(secret.verify(request)).rejects.toThrow(WebhookError);
  }
  await expect(secret.verify(signed(EVENT, { appended: " ".repeat(16 << 20) }))).rejects.toThrow("exceeds 16 MiB");
  await expect(secret.verifyCheck(signed(EVENT))).rejects.toThrow("no check's request");
  await expect(new WebhookSecret(OTHER).verifyCheck(signed(CHECK))).rejects.toThrow(WebhookError);
});

test("a request that was already read needs its raw body", async () => {
  const request = signed(EVENT);
  const body = await request.text();
  await expect(secret.verify(request)).rejects.toThrow("pass its raw body");
  expect(await secret.verify(request, body)).toEqual(EVENT);
});

test("a raw body may be an ArrayBuffer, and a framework's request or parsed body gets advice", async () => {
  const request = signed(EVENT);
  const body = await request.arrayBuffer();
  const wrapped = { headers: Object.fromEntries(request.headers) };
  expect(await secret.verify(wrapped, body)).toEqual(EVENT);
  await expect(secret.verify(wrapped)).rejects.toThrow("pass its raw body as the second argument");
  await expect(secret.verify(wrapped, EVENT)).rejects.toThrow("rawBody: expected a string or bytes, not parsed JSON");
});

test("unusable secrets are refused", () => {
  for (const text of [undefined, "", [], "whsec_c2hvcnQ=", SECRET.slice(6)])
    expect(() => new WebhookSecret(text)).toThrow(/^expected the secret/);
});

test("a check has one result for each message", () => {
  expect(answerCheck(CHECK, [null, "No"])).toEqual({ results: [{ ok: true }, { refuse: "No" }] });
  for (const reasons of [[null], [null, ""], [null, undefined], [null, Promise.resolve("No")], "No"]) {
    expect(() => answerCheck(CHECK, reasons)).toThrow(/^reasons:/);
  }
});
