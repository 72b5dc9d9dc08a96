/** Compares two binaries in turns: a node's CPU time for a message in a direct conversation, and for a badge. See docs/benchmarks.md. */
import { randomUUIDv7 } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Backend, SigningKey } from "@roomkeeper/backend";
import { runnerImport } from "vite";

type Tokens = typeof import("../../typescript/test/support/tokens.js");

interface Node {
  /** Sends a command as Ann, and waits for its reply. */
  call(command: object): Promise<void>;
  readCpuSeconds(): Promise<number>;
}

const { values: flags, positionals: binaries } = parseArgs({
  allowPositionals: true,
  options: {
    conversations: { type: "string", default: "20" },
    commands: { type: "string", default: "3000" },
    turns: { type: "string", default: "15" },
  },
});
if (binaries.length !== 2) throw new Error("name two binaries: the old one, and the new one");

const support = join(import.meta.dirname, "../../typescript/test/support/tokens.ts");
const { SECRET, startTokenNode, token } = (await runnerImport<Tokens>(support)).module;
const rooms = Array.from({ length: Number(flags.conversations) }, (_, number) => `dm:${number}`);
await using running = new AsyncDisposableStack();

/** Ann has an unread message in each conversation. */
async function start(binary: string): Promise<Node> {
  process.env["ROOMKEEPER_BIN"] = binary;
  const { url, stop } = await startTokenNode();
  running.defer(stop);
  const backend = new Backend({ url, user: "backend", key: new SigningKey(SECRET, { secret: true }) });
  for (const [number, room] of rooms.entries()) {
    await backend.create(room, { members: ["ann", `user-${number}`] });
    await backend.publish(room, "Hello");
  }

  const socket = new WebSocket(`${url.replace("http", "ws")}/v1/ws`);
  running.defer(() => socket.close());
  await once(socket, "open");
  let id = 0;
  const call = async (command: object): Promise<void> => {
    socket.send(JSON.stringify({ id: ++id, ...command }));
    const [{ data }] = (await once(socket, "message")) as [MessageEvent<string>];
    if (!("ok" in JSON.parse(data))) throw new Error(`the command was refused: ${data}`);
  };
  await call({ hello: { user: "ann", token: token("ann", 24 * 3600) } });

  const readCpuSeconds = async (): Promise<number> => {
    const metrics = await (await fetch(`http://127.0.0.1:${Number(new URL(url).port) + 2}/metrics`)).text();
    return Number(/^process_cpu_seconds_total (\S+)/m.exec(metrics)![1]);
  };
  return { call, readCpuSeconds };
}

async function measureMicroseconds(node: Node, command: (number: number) => object): Promise<number> {
  const count = Number(flags.commands);
  const before = await node.readCpuSeconds();
  for (let number = 0; number < count; number++) await node.call(command(number));
  return (((await node.readCpuSeconds()) - before) * 1e6) / count;
}

const median = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!;

const nodes = [await start(binaries[0]!), await start(binaries[1]!)];
// Badges come first, because Ann's messages mark her conversations as read.
const loads: Record<string, (number: number) => object> = {
  badge: () => ({ unread: {} }),
  message: (number) => ({ publish: { room: rooms[number % rooms.length], messages: [{ id: randomUUIDv7(), data: "See you at noon" }] } }),
};
for (const [load, command] of Object.entries(loads)) {
  const times = new Map(nodes.map((node) => [node, [] as number[]]));
  for (let turn = 0; turn < Number(flags.turns); turn++) {
    for (const node of turn % 2 ? nodes : nodes.toReversed()) times.get(node)!.push(await measureMicroseconds(node, command));
  }
  const [oldMicroseconds = 0, newMicroseconds = 0] = times.values().map(median);
  console.log(JSON.stringify({ load, oldMicroseconds, newMicroseconds, ratio: newMicroseconds / oldMicroseconds }));
}
