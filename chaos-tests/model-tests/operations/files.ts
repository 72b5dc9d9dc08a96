/** The operations of files. After each step, downloads.ts lets every user download. */

import { assertSame } from "../assertions.js";
import { type Attachment, type Body, bytesOf, MEDIA_TYPE, markOf, type Upload } from "../attachments.js";
import type { Model } from "../model.js";
import { mayWrite } from "../rules/rights.js";
import { USERS, type User } from "../state.js";
import { type Operation, operation } from "./operation.js";

/** The sizes of a message's files. A large one takes two requests, and is stored in five pieces. */
const SIZES = { small: [100], empty: [0], large: [300_000], several: [100, 0, 70_000] };
const UPLOAD_BYTES = 100_000;

function newestUpload(model: Model, user: User): Upload | undefined {
  return mayWrite(model, user) ? model.room!.uploads.findLast((upload) => upload.user === user) : undefined;
}

/** Why the user cannot attach this content, if there is a reason. */
function refusalOf(model: Model, user: User, { mark, size }: Body): string | undefined {
  if (!mayWrite(model, user)) return "forbidden";
  const upload = model.room!.uploads.find((other) => other.user === user && other.body.mark === mark);
  if (upload) return upload.received < size ? "conflict" : undefined;
  const isAttached = model.retained().some(({ author, files }) => author === user && files?.some(({ body }) => body.mark === mark));
  return isAttached ? "conflict" : "not_found";
}

export const FILE_OPERATIONS: Record<string, Operation> = {
  /** Sends a message with files through the SDK. An offline device keeps both in its outbox. */
  sendFiles: operation({
    weight: 12,
    args: [USERS, Object.keys(SIZES) as (keyof typeof SIZES)[]],
    when: ({ model }, user) => model.devices[user].status === "live",
    run({ model, system, text }, user, kind) {
      const files = SIZES[kind].map(
        (size, index): Attachment => ({
          name: markOf("name", system.step, index),
          body: { mark: markOf("body", system.step, index), size },
        }),
      );
      model.names.push(...files.map(({ name }) => name));
      model.bodies.push(...files.map(({ body }) => body));
      model.devices[user].outbox.push({ kind: "message", message: text, text, files });
      const inputs = files.map(({ name, body }) => ({ name, type: MEDIA_TYPE, data: bytesOf(body) }));
      system.devices[user].room.send({ type: "say", text }, { files: inputs });
    },
  }),

  /** Uploads without the SDK, and attaches nothing. */
  upload: operation({
    weight: 5,
    args: [USERS, ["whole", "half"]],
    when: ({ model }) => model.room,
    async run({ model, system }, user, share) {
      const body = { mark: markOf("body", system.step), size: UPLOAD_BYTES };
      const received = share === "whole" ? body.size : body.size / 2;
      model.bodies.push(body);
      const created = await system.files.create(user, body);
      assertSame(created.status, mayWrite(model, user) ? 201 : 403, `an upload's access is wrong: ${user} gets`);
      if (!mayWrite(model, user)) return;
      model.upload(user, body, received);
      const appended = await system.files.append(user, body, 0, received);
      assertSame(appended.status, 204, `a piece is refused: ${user} gets`);
    },
  }),

  /** The user asks how far the newest own upload is, and sends the rest. */
  resumeUpload: operation({
    weight: 4,
    args: [USERS],
    when: ({ model }, user) => newestUpload(model, user),
    async run({ model, system }, user) {
      const upload = newestUpload(model, user)!;
      const { body, received } = upload;
      const { headers } = await system.files.upload(user, "HEAD", body);
      assertSame(headers.get("upload-offset"), String(received), `an upload's offset is wrong: ${user} gets`);
      if (received === body.size) return;
      upload.received = body.size;
      const { status } = await system.files.append(user, body, received, body.size);
      assertSame(status, 204, `a piece is refused: ${user} gets`);
    },
  }),

  dropUpload: operation({
    weight: 1,
    args: [USERS],
    when: ({ model }, user) => newestUpload(model, user),
    async run({ model, system }, user) {
      const { body } = newestUpload(model, user)!;
      model.endUpload(body);
      const { status } = await system.files.upload(user, "DELETE", body);
      assertSame(status, 204, `an upload cannot be dropped: ${user} gets`);
    },
  }),

  /** The user publishes a message with the newest content, which may be foreign, incomplete, attached or gone. */
  attach: operation({
    weight: 6,
    args: [USERS],
    when: ({ model, system }) => model.room && model.bodies.some(({ mark }) => system.files.ids.has(mark)),
    async run({ model, system, text }, user) {
      const body = model.bodies.findLast(({ mark }) => system.files.ids.has(mark))!;
      const file = { name: markOf("name", system.step), body };
      const refusal = refusalOf(model, user, body);
      if (!refusal) {
        model.names.push(file.name);
        model.endUpload(body);
        model.append(user, text, { kind: "message", message: text, text, files: [file] });
      }
      // A refused publish stays in the Raft log until that is purged, so it has no text or name that `scrub` searches for.
      const files = [{ id: system.files.ids.get(body.mark), name: refusal ? "refused" : file.name, type: MEDIA_TYPE, size: body.size }];
      const messages = [{ id: crypto.randomUUID(), data: { type: "say", ...(!refusal && { text }) }, files }];
      const { error } = await system.send(user, "POST", "/messages", { messages });
      assertSame(error, refusal, `an upload is attached wrongly: for ${body.mark}, ${user} gets`);
    },
  }),

  /** The user gets tickets for all readable files, in place of earlier ones. The checks of every later step use them. */
  takeTickets: operation({
    weight: 5,
    args: [USERS],
    when: ({ model, system }, user) => model.hasAccess(user) && system.files.ids.size > 0,
    async run({ model, system }, user) {
      model.tickets.set(user, { began: model.room!.began, isExempt: model.devices[user].isExempt, isRevoked: false });
      system.files.tickets.set(user, (await system.files.links(user)).links);
    },
  }),
};
