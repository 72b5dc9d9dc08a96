/** Against a real node with TLS and two token keys. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";

import names from "../../direct-names.json";
import { startNodes } from "../../typescript/test/support/cluster.js";
import { SECRET, startTokenNode } from "../../typescript/test/support/tokens.js";
import { answerCheck, Backend, SigningKey, WebhookSecret } from "../src/index.js";

const folder = mkdtempSync(join(tmpdir(), "roomkeeper-backend-"));
const key = new SigningKey(SECRET, { secret: true });
let url: string;
let backend: Backend;

const run = (program, args) =>
  execFileSync(program, args.split(" "), { cwd: folder, env: { PATH: process.env["PATH"], HOME: folder }, stdio: "pipe" });
const connect = (user, options = {}) => new Backend({ url, user, key, ca: readFileSync(join(folder, "node.crt")), ...options });

beforeAll(async () => {
  run(process.env["ROOMKEEPER_BIN"], "token key --out token-2.key");
  run(
    "openssl",
    "req -x509 -newkey ed25519 -nodes -keyout node.key -out node.crt -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
  );
  const node = await startTokenNode(1, {
    FIRST_KEY: SECRET,
    ROOMKEEPER_AUTH_KEYS: `main HS256 env:FIRST_KEY,main-2 EdDSA file:${folder}/token-2.key.pub`,
    ROOMKEEPER_TLS_CERTIFICATE: join(folder, "node.crt"),
    ROOMKEEPER_TLS_CA: join(folder, "node.crt"),
    ROOMKEEPER_TLS_KEY: join(folder, "node.key"),
  });
  url = node.url.replace("http", "https");
  backend = connect("site");
  return async () => {
    await node.stop();
    rmSync(folder, { recursive: true });
  };
});

const signIn = (user) => connect(user, { token: () => backend.token(user) });

async function membersOf(room) {
  const users = [];
  for await (const { user } of backend.grants(room)) users.push(user);
  return users;
}

test("direct conversations keep the names that earlier releases gave them", async () => {
  const named = connect(names.backend);
  await named.create(names.secret_room, { meta: { secret: names.secret } });
  for (const [room, [one, other]] of Object.entries(names.rooms)) {
    expect([await named.direct(one, other), await named.direct(other, one)]).toEqual([room, room]);
    expect(await membersOf(room)).toEqual([...new Set([one, other])]);
  }
});

test("a rotated key's file names its id, and the key changes no conversation's name", async () => {
  const rotated = connect("site", { key: SigningKey.fromFile(join(folder, "token-2.key")) });
  expect(await rotated.direct("ann", "bob")).toBe(await backend.direct("ann", "bob"));
});

test("no person gets the backend's id", () => {
  expect(() => backend.token("site")).toThrow("the backend's own id");
});

test("a member's token opens only their own conversations, and creates none", async () => {
  const room = await backend.direct("ann", "dan");
  const sent = await signIn("ann").publish(room, Uint8Array.of(255));
  expect(await signIn("dan").request("GET", `/v1/rooms/${room}/messages?last=1`)).toMatchObject({ items: [{ ...sent, data_b64: "/w==" }] });
  await expect(signIn("eve").publish(room, "hi")).rejects.toMatchObject({ code: "forbidden" });
  await expect(signIn("eve").create("dm:mine")).rejects.toMatchObject({ code: "forbidden" });
  await backend.create("dm:open", { options: { access: "token" } });
  await expect(signIn("eve").publish("dm:open", "hi")).rejects.toMatchObject({ code: "forbidden" });
});

test("with tokens and without, a room is private unless told otherwise, and a publish creates none", async () => {
  const open = await startNodes(1);
  onTestFinished(open.stop);
  for (const site of [backend, new Backend({ url: `http://127.0.0.1:${open.port}`, user: "site" })]) {
    await expect(site.publish("class", "hi")).rejects.toMatchObject({ name: "RefusedError", code: "not_found" });
    await site.create("class", { options: { retain_messages: 9 } });
    await site.create("news", { options: { access: "token" } });
    await site.publish("class", "hi");
    expect(await site.request("GET", "/v1/rooms/class")).toMatchObject({ options: { access: "granted", retain_messages: 9 } });
    expect(await site.request("GET", "/v1/rooms/news")).not.toMatchObject({ options: { access: "granted" } });
  }
});

test("a real check is verified, and its reason reaches the sender", async () => {
  const server = createServer(async (request, response) => {
    const check = await secret.verifyCheck(request);
    response.end(JSON.stringify(answerCheck(check, [`No, ${check.from}`])));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const operate = (args) =>
    run(process.env["ROOMKEEPER_BIN"], `${args} --url ${url} --ca node.crt --token ${key.sign("olga", {}, { role: "admin" })}`);
  operate(`service add strict --to http://127.0.0.1:${server.address().port}`);
  const secret = new WebhookSecret(String(operate("check add strict --rooms checked --service strict --timeout 60s")));
  await backend.create("checked");
  await expect(backend.publish("checked", "hi")).rejects.toMatchObject({ code: "invalid", reason: "No, site" });
});

test("a message far above the limit is refused, although the node hangs up while it is sent", async () => {
  for (const megabytes of [2, 10, 40]) {
    await expect(backend.publish("large", "a".repeat(megabytes << 20))).rejects.toMatchObject({ name: "RefusedError", code: "too_large" });
  }
});

test("an untrusted certificate names the option that helps", async () => {
  await expect(connect("site", { ca: undefined }).delete("room")).rejects.toThrow("ca.crt as `ca`");
});
