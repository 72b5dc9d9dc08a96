/** A node that asks for tokens, and the backend that signs them. */
import { createHmac } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startNodes } from "./cluster.js";

export const SECRET = "0123456789abcdef0123456789abcdef";

export async function startTokenNode(count = 1, settings: Record<string, string> = {}) {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-key-"));
  const key = join(folder, "key");
  writeFileSync(key, SECRET, { mode: 0o600 });
  const nodes = await startNodes(count, {
    ROOMKEEPER_CLUSTER_SECRET: "f".repeat(64),
    ROOMKEEPER_AUTH_KEYS: `main HS256 file:${key}`,
    ...settings,
  });
  const stop = async () => {
    await nodes.stop();
    rmSync(folder, { recursive: true });
  };
  const urls = Array.from({ length: count }, (_, n) => `http://127.0.0.1:${nodes.port + 10 * n}`);
  return { url: urls[0]!, urls, log: nodes.log, stop };
}

/** What an application's backend does. */
export function token(sub: string, seconds = 600, secret = SECRET): string {
  const scopes = [{ rooms: "*", actions: ["create", "publish", "subscribe", "history", "presence"] }];
  return sign({ sub, scopes }, seconds, secret);
}

/** A token with any claims. */
export function sign(claims: object, seconds = 600, secret = SECRET): string {
  return jwt({ kid: "main" }, { ...claims, exp: Math.floor(Date.now() / 1000) + seconds }, secret);
}

export function jwt(header: object, claims: object, secret = SECRET): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const signed = `${part({ alg: "HS256", ...header })}.${part(claims)}`;
  return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}
