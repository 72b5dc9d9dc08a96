/** `drained` and `close` deliver the messages, or fail. */
import { describe, expect, it, vi } from "vitest";
import type { RoomkeeperError, Storage } from "../src/index.js";
import { connect, pass, server, storage, unsent } from "./support/fake-device.js";
import { Refusal } from "./support/fake-room.js";

/** The code of the call's error, "done", or "waiting", after `ms`. */
async function outcome(call: Promise<unknown>, ms = 1_000): Promise<string> {
  let result = "waiting";
  call.then(
    () => (result = "done"),
    (error: RoomkeeperError) => (result = error.code),
  );
  await vi.advanceTimersByTimeAsync(ms);
  return result;
}

function refusePublishes(): void {
  server.intercept = (command) => {
    if (command === "publish") throw new Refusal("forbidden");
  };
}

const durable = (): Storage => ({ ...storage, durable: true });

describe("drained", () => {
  it("reports a refusal to all who wait, and not again", async () => {
    refusePublishes();
    const client = connect();
    client.room("a").send("hi");
    expect(await Promise.all([outcome(client.outbox.drained()), outcome(client.outbox.drained())])).toEqual(["forbidden", "forbidden"]);
    expect(await outcome(client.outbox.drained())).toBe("done");
    expect(await outcome(client.close())).toBe("done");
  });

  it("reports a refusal that came before the call, and that of a retry", async () => {
    refusePublishes();
    const client = connect();
    const id = client.room("a").send("hi");
    await pass();
    expect(await outcome(client.outbox.drained())).toBe("forbidden");
    client.outbox.retry(id);
    await pass();
    expect(await outcome(client.outbox.drained())).toBe("forbidden");
  });

  it("does not repeat the error of ask", async () => {
    refusePublishes();
    const client = connect();
    expect(await outcome(client.room("a").ask("hi"))).toBe("forbidden");
    expect(await outcome(client.outbox.drained())).toBe("done");
  });

  it("ignores what was refused for an earlier client", async () => {
    refusePublishes();
    const earlier = connect({ storage: durable() });
    earlier.room("a").send("hi");
    await pass();
    expect(await outcome(earlier.close())).toBe("done");
    const client = connect({ storage: durable() });
    expect(await outcome(client.outbox.drained())).toBe("done");
    expect(unsent(client)).toEqual([[undefined, "hi", "forbidden"]]);
  });
});

describe("close", () => {
  it("first sends what is only in memory, and takes no further message", async () => {
    const client = connect();
    client.room("a").send("hi");
    const closed = client.close();
    expect(() => client.room("a").send("late")).toThrow("the client is closed");
    expect(await outcome(closed)).toBe("done");
    expect(server.items.map(({ data }) => data)).toEqual(["hi"]);
  });

  it("reports a refusal", async () => {
    refusePublishes();
    const client = connect();
    client.room("a").send("hi");
    expect(await outcome(client.close())).toBe("forbidden");
  });

  it("gives up after 10 s if no node answers, and is closed then", async () => {
    server.isFrozen = true;
    const client = connect();
    client.room("a").send("hi");
    const closed = client.close();
    expect([await outcome(closed, 9_000), await outcome(closed, 2_000)]).toEqual(["waiting", "client_closed"]);
    expect(client.connection.getSnapshot().status).toBe("closed");
    expect(await outcome(client.close())).toBe("done");
  });

  it("neither connects nor waits if the application is offline by choice", async () => {
    const client = connect({ connect: false });
    client.room("a").send("hi");
    expect([await outcome(client.close()), server.commands]).toEqual(["client_closed", []]);
  });

  it.each([
    ["with a durable storage", durable, {}],
    ["with discard", () => storage, { discard: true }],
  ])("neither waits nor fails %s", async (_, storageOf, options) => {
    server.isFrozen = true;
    const client = connect({ storage: storageOf() });
    client.room("a").send("hi");
    expect(await outcome(client.close(options))).toBe("done");
    expect(await outcome(client.close())).toBe("done");
  });

  it.each([
    [true, "done", ["hi"]],
    [false, "client_closed", []],
  ])("does not rely on a durable storage that refuses the message (online: %s)", async (isOnline, expected, stored) => {
    const full = { ...durable(), write: () => Promise.reject(new Error("the disk is full")) };
    const client = connect({ storage: full, connect: isOnline });
    client.room("a").send("hi");
    expect([await outcome(client.close()), server.items.map(({ data }) => data)]).toEqual([expected, stored]);
  });
});
