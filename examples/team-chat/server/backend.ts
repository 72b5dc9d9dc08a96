/** Serves the page and its API, and registers the app, the webhook and the bot with the cluster. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import { promisify } from "node:util";
import { Backend, SigningKey } from "@roomkeeper/backend";

import { BACKEND, GENERAL, type Team } from "../app/model.ts";
import { HttpError, readJson, statusOf } from "./http.ts";
import { Notifier } from "./notifier.ts";
import { policyFor } from "./policy.ts";
import { admit, openRoom, publicChannels } from "./rooms.ts";
import { streamAnswer } from "./stand-in.ts";

/** The example's folder, seen from the bundle in dist/server. */
const ROOT = join(import.meta.dirname, "../..");
const TYPES: Record<string, string> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".png": "image/png",
  ".webmanifest": "application/manifest+json",
};
const USERS = ["ann", "bob", "carol", "dan"];

/** Replace this with your own sign-in. The demo believes the header, and therefore serves only this machine. */
function userOf(request: IncomingMessage): string {
  const user = USERS.find((name) => name === request.headers["demo-user"]);
  if (!user) throw new HttpError(401, `The header Demo-User must be one of ${USERS.join(", ")}.`);
  return user;
}

function readPage(): Map<string, { type: string; content: Buffer }> {
  const folder = join(ROOT, "dist/web");
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => extname(name));
  const read = (name: string) => ({ type: TYPES[extname(name)] ?? "application/octet-stream", content: readFileSync(join(folder, name)) });
  return new Map(names.map((name) => [name === "index.html" ? "/" : `/${name}`, read(name)]));
}

/** Asks one node for the addresses of all. */
async function discoverNodes(url: string, key: SigningKey | undefined): Promise<string[]> {
  const backend = new Backend({ url, user: BACKEND, key, timeoutMs: 10_000 });
  const { nodes } = await backend.request<{ nodes: { url: string }[] }>("GET", "/v1/cluster").catch((error: Error) => {
    throw statusOf(error) === 401 ? new Error(`${url}: ${error.message}. Set CHAT_KEY to the file of the private key "main".`) : error;
  });
  return nodes.map((node) => node.url);
}

/** Starts the chat on the cluster at `url`, with the command line `program`. Rejects if it cannot, and then holds no port. */
export async function startBackend(program: string, url: string, defaultPort: number): Promise<void> {
  const keyFile = process.env["CHAT_KEY"];
  const key = keyFile ? SigningKey.fromFile(keyFile) : undefined;
  const nodes = await discoverNodes(url, key);
  const backend = new Backend({ url: nodes, user: BACKEND, key });
  const page = readPage();
  const pageHeaders = { "Content-Security-Policy": policyFor(nodes), "X-Content-Type-Options": "nosniff" };
  let notifier: Notifier | undefined;

  function startedNotifier(): Notifier {
    if (!notifier) throw new HttpError(503, "The backend is starting.");
    return notifier;
  }

  async function answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    // Another site could otherwise point its own name at 127.0.0.1, and fetch tokens.
    if (!/^(127\.0\.0\.1|localhost):\d+$/.test(request.headers.host ?? "")) throw new HttpError(403, "Open the demo as 127.0.0.1.");
    const { pathname, searchParams } = new URL(request.url ?? "/", "http://localhost");
    switch (`${request.method} ${pathname}`) {
      case "GET /api/team":
        return { nodes, users: USERS, hasTokens: Boolean(keyFile) } satisfies Team;
      case "POST /api/token":
        return key && backend.token(userOf(request), ["team:*"]);
      case "GET /api/channels":
        userOf(request);
        return publicChannels(backend);
      case "POST /api/open":
        return openRoom(backend, USERS, userOf(request), searchParams);
      case "GET /api/push":
        return startedNotifier().push.publicKey();
      case "POST /api/push":
        return startedNotifier().push.register(userOf(request), await readJson(request));
      case "POST /v1/chat/completions":
        return streamAnswer(request, response);
      case "POST /webhook":
        return startedNotifier().receive(request);
    }
    const file = page.get(pathname);
    if (!file) throw new HttpError(404, "There is no such page.");
    response.writeHead(200, { ...pageHeaders, "Content-Type": file.type }).end(file.content);
  }

  const server = createServer(async (request, response) => {
    const reply = (status: number, body: unknown) =>
      response.writeHead(status, { "Content-Type": "application/json", "Cache-Control": "no-store" }).end(JSON.stringify(body ?? null));
    try {
      const body = await answer(request, response);
      if (!response.headersSent) reply(200, body);
    } catch (error) {
      const status = statusOf(error);
      if (status === 500) console.error(error);
      reply(status, { error: (error as Error).message });
    }
  }).listen(Number(process.env["CHAT_PORT"] ?? defaultPort), "127.0.0.1");
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  // In production an operator runs these commands, and the backend gets only the webhook's secret.
  const token = key?.sign(BACKEND, {}, { role: "admin" });
  const env = { ...process.env, ROOMKEEPER_URL: url, ...(token && { ROOMKEEPER_TOKEN: token }) };
  const roomkeeper = async (...args: string[]) => (await promisify(execFile)(program, args, { env })).stdout.trim();
  try {
    const webhook = ["--rooms", "team:*", "--url", `${origin}/webhook`, "--notify", "--delay", process.env["CHAT_NOTIFY_DELAY"] ?? "10s"];
    await roomkeeper("webhook", "add", "team-push", ...webhook, "--replace");
    // This demo stores no secret, so it draws a new one at each start.
    notifier = await Notifier.start(backend, await roomkeeper("webhook", "rotate", "team-push", "--overlap", "0s"));
    await roomkeeper("app", "deploy", join(ROOT, "app/team.ts"));
    const { CHAT_BOT_URL: bot = `${origin}/v1/chat/completions`, CHAT_BOT_HEADERS: headers } = process.env;
    await roomkeeper(
      "service",
      "add",
      "team-bot",
      "--to",
      bot,
      "--apps",
      "team",
      "--replace",
      ...(headers ? ["--header-file", headers] : []),
    );
    await admit(backend, GENERAL, USERS, { meta: { title: "general", topic: "For the whole team" } });
  } catch (error) {
    server.close();
    await notifier?.push.close();
    throw error;
  }
  console.log(`\nTeam chat: ${origin}`);
}
