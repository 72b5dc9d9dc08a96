/** Real nodes and a mock provider that behaves as some real ones do: a private authority, padded keys, large tokens, secrets by Basic only.
 * The environment names an HTTP proxy, which must see nothing. */
import { execFile } from "node:child_process";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { WebSocket } from "ws";

import { startNodes } from "../../../typescript/test/support/cluster.js";

const SECRET = "s3cret: +/%";
const folder = mkdtempSync(join(tmpdir(), "roomkeeper-providers-"));
const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const groups = Array.from({ length: 200 }, () => crypto.randomUUID());
const servers: Server[] = [];

let issuer: string;
let settings: Record<string, string> = {};
let nodes: Awaited<ReturnType<typeof startNodes>>;
let proxied = 0;

const addressOf = (node: number): string => `127.0.0.1:${nodes.port + 10 * node}`;

async function listen(server: Server): Promise<number> {
  servers.push(server);
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

async function run(args: string[], more: Record<string, string> = {}): Promise<string> {
  const env = { HOME: folder, ...settings, ...more };
  return (await promisify(execFile)(process.env["ROOMKEEPER_BIN"] ?? "", args, { cwd: folder, env })).stdout;
}

/** Ann's token, with all her groups. */
function token(): string {
  const claims = { iss: issuer, aud: "rooms", sub: "ann", exp: Math.floor(Date.now() / 1000) + 600, groups };
  const signed = [{ alg: "RS256", kid: "k=" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
}

async function answer(request: IncomingMessage): Promise<[number, object]> {
  if (request.url === "/keys") {
    const { n = "", ...key } = publicKey.export({ format: "jwk" });
    const padded = Buffer.concat([Buffer.of(0), Buffer.from(n, "base64url")]).toString("base64");
    return [200, { keys: [{ ...key, kid: "k=", n: padded }] }];
  }
  if (request.url === "/token") {
    const form = new URLSearchParams(await text(request));
    const pair = Buffer.from(request.headers.authorization?.replace("Basic ", "") ?? "", "base64").toString();
    const isClient = new URLSearchParams(pair.replace(":", "=")).get("rooms") === SECRET;
    const isBare = [...form.keys()].sort().join() === "grant_type,refresh_token";
    return isClient && isBare ? [200, { id_token: token() }] : [401, { error: "invalid_client" }];
  }
  return [200, { issuer, jwks_uri: `${issuer}/keys`, token_endpoint: `${issuer}/token` }];
}

beforeAll(async () => {
  await run(["cert", "init"]);
  await run(["cert", "issue", "localhost"]);
  const [cert, key] = ["crt", "key"].map((kind) => readFileSync(join(folder, `localhost.${kind}`)));
  const provider = createTlsServer({ cert, key }, async (request, response) => {
    const [status, body] = await answer(request);
    response.writeHead(status).end(JSON.stringify(body));
  });
  issuer = `https://localhost:${await listen(provider)}`;
  const proxy = createServer().on("connection", (socket) => {
    proxied += 1;
    socket.destroy();
  });
  const proxyUrl = `http://127.0.0.1:${await listen(proxy)}`;
  const rule = `{ when = { groups = "${groups.at(-1)}" }, rooms = "team.*", actions = "all", cluster_role = "operator" }`;
  settings = {
    ROOMKEEPER_AUTH_PROVIDERS: `[{ name = "corp", url = "${issuer}", client_id = "rooms", client_secret = "env:SECRET", rules = [${rule}] }]`,
    ROOMKEEPER_TLS_CA: join(folder, "ca.crt"),
    SECRET,
    HTTP_PROXY: proxyUrl,
    HTTPS_PROXY: proxyUrl,
    NO_PROXY: "",
  };
  nodes = await startNodes(2, settings);
});

afterEach(() => expect(proxied, "connections to the proxy").toBe(0));

afterAll(async () => {
  await nodes?.stop();
  for (const server of servers) server.close().closeAllConnections();
  rmSync(folder, { recursive: true, force: true });
});

/** The reply to a join of this room, after `hello`. */
async function joined(socket: WebSocket, hello: object, room: string): Promise<unknown> {
  const frames: { id?: number }[] = [];
  socket.on("message", (data) => frames.push(JSON.parse(String(data))));
  await once(socket, "open");
  socket.send(JSON.stringify({ id: 1, hello }));
  socket.send(JSON.stringify({ id: 2, join: { room } }));
  const reply = () => frames.find(({ id }) => id === 2);
  await expect.poll(reply).toBeDefined();
  socket.close();
  return reply();
}

test("a token with 200 groups works in headers, subprotocols and hello, at the owner and through a relay", async () => {
  const headers = { Authorization: `Bearer ${token()}` };
  expect(token().length).toBeGreaterThan(10_000);
  for (const address of [0, 1].map(addressOf)) {
    const body = JSON.stringify({ messages: [{ id: crypto.randomUUID(), data: "hello" }] });
    const publish = () => fetch(`http://${address}/v1/rooms/team.a/messages?route=proxy`, { method: "POST", headers, body });
    // The keys may still be on their way.
    await expect.poll(async () => (await publish()).status).toBe(200);
    const open = (...offered: string[]) => new WebSocket(`ws://${address}/v1/ws`, ["roomkeeper.v1.json", ...offered]);
    expect(await joined(open(), { token: token() }, "team.a")).toHaveProperty("ok");
    expect(await joined(open(`roomkeeper.token.${token()}`), {}, "team.a")).toHaveProperty("ok");
  }
});

test("a node sends the secret by Basic to a provider that accepts nothing else", async () => {
  const body = JSON.stringify({ grant_type: "refresh_token", refresh_token: "r" });
  const renewed = async () => (await fetch(`http://${addressOf(0)}/v1/sign-in/corp/token`, { method: "POST", body })).json();
  await expect.poll(renewed).toHaveProperty("id_token");
});

test("the audit log names the user of the command line's token", async () => {
  const cli = (...args: string[]) => run(args, { ROOMKEEPER_URL: `http://${addressOf(0)}`, ROOMKEEPER_TOKEN: token() });
  await cli("room", "publish", "team.b", "hello");
  await cli("room", "delete", "team.b", "--yes");
  await cli("token", "revoke", "--user", "eve");
  await expect.poll(() => cli("audit")).toMatch(/corp\.ann \(operator\).*: done: DELETE \/v1\/rooms\/team\.b/);
  await expect.poll(() => cli("audit")).toMatch(/corp\.ann \(operator\) from 127\.0\.0\.1: done: POST \/v1\/revocations/);
});

test("token explain trusts tls.ca, and names it where it is missing", async () => {
  expect(await run(["token", "explain", token()])).toMatch(/\nvalid\n$/);
  const { ROOMKEEPER_TLS_CA: _, ...without } = settings;
  const env = { ...without, ROOMKEEPER_TOKEN: token() };
  const explained = promisify(execFile)(process.env["ROOMKEEPER_BIN"] ?? "", ["token", "explain"], { env });
  await expect(explained).rejects.toHaveProperty("stdout", expect.stringContaining("SSL_CERT_FILE; tls.ca"));
});
