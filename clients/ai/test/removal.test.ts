/** A chat can be removed: one message, the whole chat, or by erasing its user. */
import { describe, expect, test } from "vitest";
import { respond } from "../src/index.js";
import { admin, lines, newChat, streamOf } from "./support.js";

async function begin(kind: "assistant" | "worker" | "picky", user?: string) {
  const made = newChat(kind);
  const page = await made.open({}, user);
  async function answer(sent: Promise<void>, text: string) {
    (await made.nextCall()).finish(text);
    await sent;
  }
  const ask = (n: number) => answer(page.chat.sendMessage({ text: `question${n}` }), `answer${n}`);
  /** Asks a question whose answer ends with a call of the browser's tool. */
  async function askForTool(n: number) {
    const sent = page.chat.sendMessage({ text: `question${n}` });
    (await made.nextCall()).callTool("locate");
    await sent;
  }
  const locate = (output: string) => page.chat.addToolOutput({ tool: "locate", toolCallId: "locate", output });
  /** The texts that the room still stores. */
  const stored = async () => [...new Set((await made.log()).match(/(question|answer|output)\d/g))];
  return { ...made, ...page, answer, ask, askForTool, locate, stored };
}

describe.each(["assistant", "worker"] as const)("%s", (kind) => {
  test("an answer is deleted with its continuations, and is not asked for again", async () => {
    const { chat, transport, nextCall, answer, ask, stored, open } = await begin(kind);
    const sent = chat.sendMessage({ text: "question1" });
    (await nextCall()).callTool("locate");
    await sent;
    await chat.addToolOutput({ tool: "locate", toolCallId: "locate", output: "output1" });
    await answer(chat.sendMessage(), "answer1");
    await ask(2);
    await transport.deleteMessage(chat.messages[1]!.id);
    expect(await stored()).toEqual(["question1", "question2", "answer2"]);
    await transport.deleteMessage(chat.messages[3]!.id);
    const reloaded = await open();
    expect(lines(reloaded.chat)).toEqual(["question1", "question2"]);
    expect(await reloaded.transport.reconnectToStream({ chatId: "" })).toBeNull();
  });

  test("another device deletes an answer with the output of its tool, though a question followed it", async () => {
    const { chat, nextCall, ask, askForTool, locate, stored, open } = await begin(kind);
    await askForTool(1);
    await locate("output1");
    const sent = chat.sendMessage({ text: "question2" });
    const call = await nextCall();
    call.finish("answer2");
    await sent;
    expect(call.prompt).toContain("output1");

    const other = await open();
    expect(lines(other.chat)).toEqual(["question1", "Wait.[tool-locate Oslo: output1]", "question2", "answer2"]);
    await other.transport.deleteMessage(other.chat.messages[1]!.id);
    const left = ["question1", "question2", "answer2"];
    expect([await stored(), lines((await open()).chat)]).toEqual([left, left]);

    // The first page still shows the output, and must not store it again.
    await askForTool(3);
    await ask(4);
    expect(await stored()).not.toContain("output1");
  });

  test("a tool's output stays with its answer when the next question is deleted, and goes with its own question", async () => {
    const { chat, transport, ask, askForTool, locate, stored, open } = await begin(kind);
    await askForTool(1);
    await locate("output1");
    await ask(2);
    await transport.deleteMessage(chat.messages[2]!.id);
    expect(lines((await open()).chat)).toEqual(["question1", "Wait.[tool-locate Oslo: output1]"]);
    await transport.deleteMessage(chat.messages[0]!.id);
    expect(await stored()).toEqual([]);
  });

  test("an answer is deleted with an approval that did not continue it", async () => {
    const { chat, transport, answerWith, stored } = await begin(kind);
    answerWith([
      { type: "tool-input-available", toolCallId: "book", toolName: "book", input: {} },
      { type: "tool-approval-request", toolCallId: "book", approvalId: "approval" },
      { type: "finish" },
    ]);
    await chat.sendMessage({ text: "question1" });
    await chat.addToolApprovalResponse({ id: "approval", approved: false, reason: "output1" });
    answerWith([{ type: "finish" }]);
    await chat.sendMessage({ text: "question2" });
    expect(await stored()).toEqual(["question1", "output1", "question2"]);
    await transport.deleteMessage(chat.messages[1]!.id);
    expect(await stored()).toEqual(["question1", "question2"]);
  });

  test("a question is deleted with its answers, its versions, and what they have hidden", async () => {
    const { chat, answer, ask, stored, open } = await begin(kind);
    for (const n of [1, 2, 3]) await ask(n);
    const { id } = chat.messages[2]!;
    await answer(chat.sendMessage({ text: "question4", messageId: id }), "answer4");
    await answer(chat.regenerate(), "answer5");
    await ask(6);
    const { transport } = await open();
    await transport.deleteMessage(id);
    const left = ["question1", "answer1", "question6", "answer6"];
    expect([await stored(), lines({ messages: await transport.loadMessages() })]).toEqual([left, left]);
    await expect(transport.deleteMessage(id)).rejects.toThrow("has no message");
  });

  test("deleting a running answer stops the model", async () => {
    const { chat, transport, nextCall, stored } = await begin(kind);
    void chat.sendMessage({ text: "question1" });
    const call = await nextCall();
    call.say("answer1");
    await expect.poll(stored).toContain("answer1");
    await transport.deleteMessage(chat.messages[1]!.id);
    await expect.poll(() => call.abortSignal?.aborted).toBe(true);
    expect([await stored(), lines({ messages: await transport.loadMessages() })]).toEqual([["question1"], ["question1"]]);
  });

  test("another user cannot delete a question", async () => {
    const { chat, ask, stored, open } = await begin(kind);
    await ask(1);
    const { transport } = await open({}, "bob");
    await expect(transport.deleteMessage(chat.messages[0]!.id)).rejects.toMatchObject({
      code: kind === "worker" ? "forbidden" : "invalid",
    });
    expect(await stored()).toContain("question1");
  });
});

test("an app without the handler `outputs` gets a tool's output with the next question", async () => {
  const { ask, askForTool, locate, log, open } = await begin("picky");
  await askForTool(1);
  await locate("output1");
  await ask(2);
  expect(await log()).not.toContain('"outputs"');
  expect(lines((await open()).chat)).toEqual(["question1", "Wait.[tool-locate Oslo: output1]", "question2", "answer2"]);
});

test("a page that still shows a deleted answer cannot continue it", async () => {
  const { chat, transport, nextCall, log } = await begin("assistant");
  const sent = chat.sendMessage({ text: "question1" });
  (await nextCall()).callTool("locate");
  await sent;
  await transport.deleteMessage(chat.lastMessage!.id);
  void chat.sendMessage();
  await expect.poll(() => chat.error?.message).toContain("has no answer");
  expect(await log()).not.toContain('"continues"');
});

test("respond resolves only when the room has removed the answer", async () => {
  const { connect, bot, log } = newChat("plain");
  const { client, room } = connect("ann");
  const request = room.send({ type: "ask", message: { id: "q", role: "user", parts: [] } });
  const deletion = room.send({ type: "delete", request });
  await client.outbox.drained();
  const generate = () => streamOf([{ type: "data-secret", data: 1 }, { type: "finish" }]);
  await respond(bot, request, generate);
  const webhook = connect("bot");
  await respond(webhook.room, deletion, generate);
  await webhook.client.close();
  expect(await log()).not.toContain("secret");
});

test("a route's client answers in a chat that was deleted and begun again", async () => {
  const { client, room, chat, ask, stored } = await begin("assistant");
  await ask(1);
  await client.deleteRoom(room.name);
  room.rejoin();
  chat.messages = [];
  await ask(2);
  expect([await stored(), lines(chat)]).toEqual([
    ["question2", "answer2"],
    ["question2", "answer2"],
  ]);
});

test("erasing a user removes the answers of routes and workers, also from other devices", async () => {
  const chats = [await begin("assistant", "eve"), await begin("worker", "eve")];
  const others = [];
  for (const { ask, open, answer } of chats) {
    await ask(1);
    const other = await open();
    other.room.subscribe(() => {});
    await answer(other.chat.sendMessage({ text: "question2" }), "answer2");
    others.push(other.room);
  }
  await admin("POST", "erasures/~eve", { revoke_for_ms: 1_000 });
  for (const { stored } of chats) await expect.poll(stored).toEqual(["question2", "answer2"]);
  for (const room of others) await expect.poll(() => JSON.stringify(room.getSnapshot())).not.toContain("answer1");
});
