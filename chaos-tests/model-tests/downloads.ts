/** Compares files with the model: their descriptions, who can download which bytes, and what the disks keep. docs/files.md has the rules. */
import assert from "node:assert/strict";
import { assertSame } from "./assertions.js";
import { type Body, bytesOf, describeFiles, type Mark } from "./attachments.js";
import type { Model } from "./model.js";
import { USERS, type User } from "./state.js";
import type { Exchange } from "./system/files.js";
import type { Item } from "./system/receiver.js";
import type { System } from "./system/system.js";
import { fileContains, textsIn } from "./text.js";

/** Each user downloads this many of the newest files after a step, and one more in rotation. */
const NEWEST_FILES = 3;

/** Checks the descriptions of the log's files, and learns the ids that the SDK has chosen. */
export function checkDescriptions(model: Model, system: System, log: Item[]): void {
  const items = log.filter(({ files }) => files);
  const entries = model.retained().filter(({ files }) => files);
  const found = items.map((item) => [textsIn(item)[0], item.files!.map(({ id, ...description }) => description)]);
  const expected = entries.map(({ text, files }) => [text, describeFiles(files)]);
  assertSame(found, expected, "the log's files are wrong: it has");

  const ids = items.flatMap(({ files }) => files!.map(({ id }) => id));
  for (const [index, { body }] of entries.flatMap(({ files }) => files!).entries()) {
    if (!system.files.ids.has(body.mark)) system.files.ids.set(body.mark, ids[index]!);
    assertSame(ids[index], system.files.ids.get(body.mark), `a file changes its id: ${body.mark} has`);
  }
}

function readable(model: Model, user: User, isExempt?: boolean): Mark[] {
  return model.messages(user, isExempt).flatMap(({ files = [] }) => files.map(({ body }) => body.mark));
}

/** The status of a request that needs only access to the room. */
function statusOf(model: Model, user: User): number {
  if (!model.room) return 404;
  return model.hasAccess(user) ? 200 : 403;
}

function checkBytes({ status, bytes }: Exchange, body: Body, who: string): void {
  assertSame(status, 200, `a download is refused: ${who} gets`);
  assert(bytes.equals(bytesOf(body)), `a download has the wrong bytes: ${who} gets ${bytes.length} of ${body.size}`);
}

async function checkDownload(model: Model, system: System, user: User, body: Body): Promise<void> {
  const reply = await system.files.download(user, body);
  const who = `for ${body.mark}, ${user}`;
  if (readable(model, user).includes(body.mark)) return checkBytes(reply, body, who);
  assertSame(reply.status, statusOf(model, user) === 403 ? 403 : 404, `a download leaks: ${who} gets`);
}

/** A ticket works in the life for which it was issued, and for as long as its token could read the file. */
async function checkTicket(model: Model, system: System, user: User, body: Body): Promise<void> {
  const ticket = model.tickets.get(user);
  const link = system.files.tickets.get(user)?.[system.files.ids.get(body.mark)!];
  if (!ticket || !link) return;
  const who = `for ${body.mark}, the ticket of ${user}`;
  const mayRead = ticket.began === model.room?.began && readable(model, user, ticket.isExempt).includes(body.mark);
  if (mayRead && !ticket.isRevoked) return checkBytes(await system.files.follow(link), body, who);
  const checkRefusal = async (): Promise<void> => {
    const { status } = await system.files.follow(link);
    assert(status >= 400 && status < 500, `a ticket outlives its right: ${who} gets ${status}`);
  };
  // The revocation of a token takes time to reach every node.
  await (mayRead ? system.until(checkRefusal) : checkRefusal());
}

async function checkLinks(model: Model, system: System, user: User): Promise<void> {
  const { status, asked, links } = await system.files.links(user);
  assertSame(status, statusOf(model, user), `access to links is wrong: ${user} gets`);
  const ids = readable(model, user).map((mark) => system.files.ids.get(mark)!);
  assertSame(Object.keys(links).sort(), ids.filter((id) => asked.includes(id)).sort(), `links are wrong: ${user} gets`);
}

/** Includes the files that are removed, unattached, or lost by a restore. */
export async function checkDownloads(model: Model, system: System, user: User): Promise<void> {
  const known = model.bodies.filter(({ mark }) => system.files.ids.has(mark));
  if (known.length === 0) return;
  await checkLinks(model, system, user);
  for (const body of new Set([...known.slice(-NEWEST_FILES), known[(system.step + USERS.indexOf(user)) % known.length]!])) {
    await checkDownload(model, system, user, body);
    await checkTicket(model, system, user, body);
  }
}

/** A node's disk has exactly the names and contents of the retained files, and the contents of the unattached uploads. It may have the files of the trash. */
export function checkDisk(model: Model, url: string, disk: Buffer[]): void {
  const files = model.retained().flatMap(({ files = [] }) => files);
  const bodies = [...files, ...(model.room?.uploads ?? [])].map(({ body }) => body).filter(({ size }) => size > 0);
  const kept = [...files.map(({ name }) => name), ...bodies.map(({ mark }) => mark)];
  const marks = [...model.names, ...model.bodies.map(({ mark }) => mark)];
  const found = marks.filter((mark) => disk.some((file) => fileContains(file, mark)));
  const missing = kept.filter((mark) => !found.includes(mark));
  const trashed = model
    .trashed()
    .flatMap(({ files = [], isTrimmed }) => (isTrimmed ? [] : files.flatMap(({ name, body }) => [name, body.mark])));
  const surplus = found.filter((mark) => !kept.includes(mark) && !trashed.includes(mark));
  assertSame(missing, [], `a node's disk lacks a file: ${url} lacks`);
  assertSame(surplus, [], `a node's disk keeps a file: ${url} has`);
}
