/** Runs `roomkeeper dev` with what a backend needs: a token key, and a notifying webhook. */
import { execFile, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs, promisify } from "node:util";

export const DEV_USAGE = `Usage: npx @roomkeeper/backend dev FOLDER [--notify URL] [--nodes 1] [--port 7700]

Runs a development cluster that requires tokens, until Ctrl-C.

  FOLDER        Keeps the messages, and token.key and webhook.secret for your backend
  --notify URL  Tells your backend there who has not read a message after ten seconds
  --nodes N     The number of nodes
  --port PORT   The client port of the first node`;

const OPTIONS = {
  notify: { type: "string" },
  nodes: { type: "string", default: "1" },
  port: { type: "string" },
} as const;

const run = promisify(execFile);

async function createMissingKeys(folder: string): Promise<void> {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const key = join(folder, "token.key");
  if (!existsSync(key)) await run("roomkeeper", ["token", "key", "--out", key]);
  const secret = join(folder, "webhook.secret");
  if (!existsSync(secret)) writeFileSync(secret, `whsec_${randomBytes(32).toString("base64")}\n`, { mode: 0o600 });
}

async function addWebhook(folder: string, node: string, receiver: string): Promise<void> {
  const claims = ["--kid", "main", "--sub", "dev", "--role", "admin", "--ttl", "1m"];
  const { stdout: token } = await run("roomkeeper", ["token", "create", "--key", join(folder, "token.key"), ...claims]);
  const url = new URL("/v1/webhooks/backend", node);
  url.port = String(Number(url.port) + 2);
  const secret = readFileSync(join(folder, "webhook.secret"), "utf8").trim();
  const response = await fetch(url, {
    method: "PUT",
    headers: { Authorization: `Bearer ${token.trim()}`, "Roomkeeper-Admin": "1", "Content-Type": "application/json" },
    body: JSON.stringify({ rooms: ["*"], url: receiver, secret, notify: {}, replace: true }),
  });
  if (!response.ok) throw new Error(`--notify: the cluster did not add the webhook: ${await response.text()}`);
}

/** Returns the exit code. */
async function runCluster(folder: string, flags: string[], receiver: string | undefined): Promise<number> {
  const publicKey = readFileSync(join(folder, "token.key.pub"), "utf8");
  const env = { ...process.env, ROOMKEEPER_AUTH_KEYS: "main EdDSA env:TOKEN_PUBLIC_KEY", TOKEN_PUBLIC_KEY: publicKey };
  const cluster = spawn("roomkeeper", ["dev", "--data", folder, ...flags], { env, stdio: ["ignore", "pipe", "inherit"] });
  await once(cluster, "spawn");
  const closed = once(cluster, "close");
  // This process ends after the nodes, so that their ports are free when the prompt returns.
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => cluster.kill(signal));
  try {
    for await (const line of createInterface(cluster.stdout)) {
      const [, node] = /^Ready: (\S+)$/.exec(line) ?? [];
      if (node && receiver) await addWebhook(folder, node, receiver);
      console.log(line);
    }
  } catch (error) {
    cluster.kill();
    throw error;
  }
  const [code] = await closed;
  return code ?? 1;
}

/** Returns the exit code. */
export async function runDev(args: string[]): Promise<number> {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  const [folder, ...extra] = positionals;
  if (!folder || extra.length > 0) throw new Error(`expected one folder\n\n${DEV_USAGE}`);
  if (values.notify !== undefined && !/^https?:\/\/./.test(values.notify)) {
    throw new Error(`--notify: "${values.notify}" is not a URL such as http://127.0.0.1:3000/api/unread`);
  }
  await createMissingKeys(folder);
  return runCluster(folder, ["--nodes", values.nodes, ...(values.port ? ["--port", values.port] : [])], values.notify);
}
