// One client sends numbered messages until a line arrives on the input, and another reads them: node chat.mjs TOKEN ROOM URL…
import { setTimeout } from "node:timers/promises";
import { createClient } from "../../../clients/typescript/bundle/client.js";

const [token, name, ...url] = process.argv.slice(2);
const connect = () => createClient({ url, token: () => token });
const [writer, reader] = [connect(), connect()];

async function write() {
  let isOver = false;
  process.stdin.once("data", () => {
    isOver = true;
  });
  let longestWaitMs = 0;
  for (let number = 1; !isOver; number++) {
    const sentAt = Date.now();
    await writer.room(name).ask(`line ${number}`);
    longestWaitMs = Math.max(longestWaitMs, Date.now() - sentAt);
    console.log(`acked line ${number}`);
    await setTimeout(100);
  }
  console.log(`finished; the slowest ack took ${longestWaitMs} ms`);
}

async function read() {
  const consumer = reader.room(name).consume("reader");
  for await (const item of consumer) {
    console.log(`read ${item.kind === "message" ? item.data : item.kind}`);
    await consumer.commit();
  }
}

await Promise.all([write(), read()]);
