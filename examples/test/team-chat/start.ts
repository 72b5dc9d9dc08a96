/** The team chat's backend, on nodes that ask for tokens. */
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect } from "vitest";

import { startNodes } from "../../../clients/typescript/test/support/cluster.js";
import { mentionsIn } from "../../../clients/ui/src/message/mentions.js";
import { Program, repository } from "../support/program.js";

export const BINARY = process.env["ROOMKEEPER_BIN"]!;
const USERS = ["ann", "bob", "carol", "dan"].map((id) => ({ id, name: id }));

/** Texts of different heights. */
export const notes = (count: number) => Array.from({ length: count }, (_, n) => `Note ${n}.${" More about it.".repeat((n * 7) % 20)}`);

export async function startChat(count: number, settings: Record<string, string> = {}) {
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-chat-"));
  const key = join(folder, "token.key");
  execFileSync(BINARY, ["token", "key", "--out", key], { env: {}, stdio: "pipe" });
  const nodes = await startNodes(count, { ROOMKEEPER_AUTH_KEYS: `main EdDSA file:${key}.pub` });
  const url = `http://127.0.0.1:${nodes.port}`;
  const env = {
    PATH: `${dirname(BINARY)}:${process.env["PATH"]}`,
    ROOMKEEPER_URL: url,
    CHAT_KEY: key,
    ...settings,
  };
  const startBackend = (port: string) =>
    new Program("exec node examples/team-chat/dist/server/main.js", repository, { ...env, CHAT_PORT: port });
  let backend = startBackend("0");
  async function stop(): Promise<void> {
    await backend.stop();
    await nodes.stop();
    rmSync(folder, { recursive: true });
  }
  const origin = await backend.says(/Team chat: (\S+)\n/).catch(async (error) => {
    await stop();
    throw error;
  });

  /** Starts the backend again at the same address, after a test has ended it. */
  async function restartBackend(): Promise<void> {
    backend = startBackend(new URL(origin).port);
    await backend.says(/Team chat: /);
  }

  /** Calls the backend as a user. */
  const api = (user: string, path: string) => fetch(`${origin}/api/${path}`, { method: "POST", headers: { "Demo-User": user } });

  /** Calls a node with the token that the backend gives this user. */
  async function room(user: string, method: string, path: string, body?: object): Promise<Response> {
    const headers = { Authorization: `Bearer ${await (await api(user, "token")).json()}`, "Content-Type": "application/json" };
    return fetch(`${url}/v1/rooms/${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
  }

  /** Returns the room of the public channel. */
  async function joinChannel(channel: string, ...users: string[]): Promise<string> {
    for (const user of users) expect((await api(user, `open?kind=public&name=${channel}`)).status).toBe(200);
    return `team:public.${channel}`;
  }

  /** Returns the ids of the messages. */
  async function post(user: string, name: string, ...all: string[]): Promise<string[]> {
    const messages = all.map((text) => ({ id: crypto.randomUUID(), data: { type: "say", text }, mentions: mentionsIn(text, USERS) }));
    expect((await room(user, "POST", `${name}/messages`, { messages })).status).toBe(200);
    return messages.map(({ id }) => id);
  }

  /** Posts replies that stay in the thread of the message `ref`. */
  async function reply(user: string, name: string, ref: string, ...all: string[]): Promise<void> {
    const messages = all.map((text) => ({ id: crypto.randomUUID(), data: { type: "say", text }, ref, thread: true }));
    expect((await room(user, "POST", `${name}/messages`, { messages })).status).toBe(200);
  }

  /** Runs the command line as an administrator. */
  async function operate(...args: string[]): Promise<void> {
    const run = (...all: string[]) => promisify(execFile)(BINARY, all, { env: { HOME: folder } });
    const rights = ["--role", "admin", "--rooms", "*", "--actions", "all"];
    const { stdout } = await run("token", "create", "--key", key, "--kid", "main", "--sub", "operator", ...rights);
    await run(...args, "--url", url, "--token", stdout.trim());
  }
  const backUp = () => operate("backup", "create", join(folder, "backups"));
  const restore = () => nodes.restore(join(folder, "backups"));
  return { origin, backend, key, log: nodes.log, restartBackend, api, room, joinChannel, post, reply, operate, backUp, restore, stop };
}
