/**
 * Runs before each test file: ends every test with the check that its clients stop writing once nobody uses them.
 * It counts rounds, not time, so a slow machine cannot fail it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, TestRunner, vi } from "vitest";
import { Connection } from "../../src/connection/connection.js";

const WRITES = new Set(["publish", "edit", "redact", "create", "describe", "notify", "restrict", "grant", "revoke", "commit", "delete"]);
/** The work that a test leaves behind takes fewer. */
const ROUNDS_MAX = 20;
/** With a paused clock. Longer than the usual pause between two read marks. */
const ROUND_MS = 5_000;
/** Ends a round whose requests a scripted or frozen node never answers. */
const UNANSWERED_MS = 3_000;

const connections = new Set<Connection>();
const pending = new Set<Promise<unknown>>();
/** The writes that nodes have accepted in this round. Repeating a refused one is no fault. */
let accepted: string[] = [];

const { request } = Connection.prototype;
Connection.prototype.request = function (this: Connection, command, fields, taken) {
  const reply = request.call(this, command, fields, taken as never);
  connections.add(this);
  // Committing 0 changes nothing.
  if (WRITES.has(command) && Reflect.get(fields, "offset") !== 0) {
    const answered = Promise.allSettled([reply]).then(([{ status }]) => {
      pending.delete(answered);
      if (status === "fulfilled") accepted.push(`${command} in ${Reflect.get(fields, "room")}`);
    });
    pending.add(answered);
  }
  return reply as never;
};

/** Lets the clients react to everything that has happened so far. */
async function passRound(online: readonly Connection[]): Promise<void> {
  if (vi.isFakeTimers()) {
    await vi.advanceTimersByTimeAsync(ROUND_MS);
  } else {
    const heartbeats = Promise.allSettled(online.map((connection) => connection.request("heartbeat", { rooms: {} })));
    // Some tests replace the global `setTimeout`.
    await Promise.race([heartbeats.then(() => Promise.all(pending)), sleep(UNANSWERED_MS, undefined, { ref: false })]);
  }
}

async function expectIdle(): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const online = [...connections].filter(({ isOnline }) => isOnline);
    if (online.length === 0) return;
    accepted = [];
    // A write may follow the push of the former one, which arrives after its reply.
    await passRound(online);
    await passRound(online);
    if (accepted.length === 0) return;
  }
  // A hook that throws would keep the later ones from closing the clients.
  expect.soft(accepted, "an idle client keeps writing").toEqual([]);
}

beforeEach(({ task }) => {
  connections.clear();
  pending.clear();
  // The hook that was added last runs first, so this one precedes those that close the test's clients.
  const { afterEach } = TestRunner.getSuiteHooks(task.suite ?? task.file);
  if (!afterEach.includes(expectIdle)) afterEach.push(expectIdle);
});
