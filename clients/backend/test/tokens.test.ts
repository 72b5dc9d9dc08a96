import { generateKeyPairSync } from "node:crypto";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { jwtVerify } from "jose";
import { expect, test } from "vitest";

import { SigningKey } from "../src/index.js";

const ED25519 = generateKeyPairSync("ed25519");
const pem = ({ privateKey }, options = {}) => privateKey.export({ type: "pkcs8", format: "pem", ...options });

test.each([
  ["EdDSA", ED25519],
  ["ES256", generateKeyPairSync("ec", { namedCurve: "P-256" })],
  ["RS256", generateKeyPairSync("rsa", { modulusLength: 2048 })],
])("jose verifies a token of %s", async (alg, pair) => {
  const key = new SigningKey(pem(pair).replaceAll("\n", "\\n"), { kid: "k", issuer: "site", audience: "chat" });
  const token = key.sign("zoë", { "dm:*": ["history"] }, { ttlSeconds: 900, role: "viewer", id: "7" });
  const { payload, protectedHeader } = await jwtVerify(token, pair.publicKey, { issuer: "site", audience: "chat" });
  expect(protectedHeader).toMatchObject({ alg, kid: "k" });
  expect(payload).toMatchObject({ sub: "zoë", exp: payload.iat! + 900, jti: "7", cluster_role: "viewer" });
  expect(payload["scopes"]).toEqual([{ rooms: "dm:*", actions: ["history"] }]);
});

test("unusable keys and claims are refused with their reason", () => {
  expect(() => new SigningKey(String(ED25519.publicKey.export({ type: "spki", format: "pem" })))).toThrow("this is a public key");
  expect(() => new SigningKey(pem(ED25519, { cipher: "aes-128-cbc", passphrase: "soup" }))).toThrow("without a password");
  expect(() => new SigningKey(pem(generateKeyPairSync("ed448")))).toThrow("expected a key for Ed25519");
  expect(() => new SigningKey("short", { secret: true })).toThrow("at least 32 bytes");
  expect(() => SigningKey.fromFile(pem(ED25519))).toThrow(/^expected the name of a file, got its content$/);

  const key = new SigningKey(pem(ED25519));
  for (const user of ["", "é".repeat(65), "a\nb", "\ud83d", 42]) expect(() => key.sign(user)).toThrow(/^user:/);
  expect(() => key.sign("ann", { room: ["read"] })).toThrow(/^scopes:/);
  expect(() => key.sign("ann", { ["x".repeat(8000)]: [] })).toThrow("exceeds 8 KiB");
  expect(() => key.sign("ann", {}, { ttlSeconds: Number.NaN })).toThrow(/^ttlSeconds:/);
});

test("a secret in UTF-16 is refused, because it would sign with other bytes", () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "roomkeeper-key-"));
  const file = join(folder.path, "secret");
  writeFileSync(file, `\ufeff${"a".repeat(32)}`, "utf16le");
  expect(() => SigningKey.fromFile(file, { secret: true })).toThrow("expected text in UTF-8");
});
