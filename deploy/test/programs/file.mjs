// Sends a file, finds it by its name, and prints that name and the contents: node file.mjs URL
import { createClient } from "@roomkeeper/client";

const client = createClient({ url: process.argv[2], user: "ann" });
const room = client.room("node");
room.send("attached", { files: [new File(["sent by Node.js"], "minutes.txt", { type: "text/plain" })] });
await client.outbox.drained();

const found = room.search("minutes");
await found.loadMore();
const [file] = found.getSnapshot().hits[0].message.files;
const contents = await room.download(file.id);
console.log(`${file.name}: ${await contents.text()}`);
await client.close();
