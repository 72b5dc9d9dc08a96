/** The settings file of the sender's program. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";

import { readSettings } from "../../src/sender/settings.js";

const folder = mkdtempSync(join(tmpdir(), "roomkeeper-sender-"));
afterAll(() => rmSync(folder, { recursive: true }));
writeFileSync(join(folder, "webhook.secret"), `whsec_${"A".repeat(32)}\n`);

const VALID = {
  listen: "[::1]:7790",
  secretFile: "webhook.secret",
  renderUrl: "http://127.0.0.1:1/",
  url: "http://127.0.0.1:1",
  user: "site",
};

function read(settings: object | string) {
  const path = join(folder, "push.json");
  writeFileSync(path, typeof settings === "string" ? settings : JSON.stringify({ ...VALID, ...settings }));
  return readSettings(path);
}

test("the providers' keys are read from files beside the settings", () => {
  writeFileSync(join(folder, "account.json"), '{"project_id": "chat"}');
  writeFileSync(join(folder, "apple.p8"), "the key");
  const apns = { keyId: "K", teamId: "T", bundleId: "com.example" };
  expect(read({ fcm: { serviceAccountFile: "account.json" }, apns: { ...apns, keyFile: "apple.p8" }, expo: {} })).toMatchObject({
    listen: { host: "::1", port: 7790 },
    push: { fcm: { serviceAccount: { project_id: "chat" } }, apns: { ...apns, key: "the key" }, expo: {} },
  });
});

test.for<[object | string, RegExp]>([
  [{ renderURL: "" }, /^renderURL: unknown setting/],
  [{ user: undefined }, /^user: expected a string$/],
  [{ key: "token.key" }, /^key: expected an object$/],
  [{ webPush: { contact: "mailto:a@example.com", services: "all" } }, /^webPush.services: expected a list of strings$/],
  [{ listen: "7790" }, /^listen: "7790" is not an address and port/],
  [{ renderUrl: "http://ann:canary@127.0.0.1/" }, /^renderUrl: expected a URL without user and password/],
  [{ secretFile: `whsec_canary${"A".repeat(32)}` }, /^expected the name of a file, got its content$/],
  [{ caFile: "missing.crt" }, /no such file.*missing.crt/],
  ['{"expo": {"accessToken": canary}}', /push.json: this is not valid JSON/],
  ["[]", /push.json: expected a JSON object$/],
])("%j is refused, without a secret in the error", ([settings, message]) => {
  expect(() => read(settings)).toThrow(message);
  expect(() => read(settings)).not.toThrow("canary");
});
