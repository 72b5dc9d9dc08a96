/** The `Chat` behind `useChat`, and `streamText`, through a real node. */
import { lastAssistantMessageIsCompleteWithToolCalls } from "ai";
import { describe, expect, test, vi } from "vitest";
import { loadRequest, respond, roomTransport } from "../src/index.js";
import { lines, newChat } from "./support.js";

describe.each(["assistant", "worker"] as const)("%s", (kind) => {
  test("an answer with a tool outlives its page, and resumes from its first word", async () => {
    const { open, nextCall } = newChat(kind);
    const first = await open();
    void first.chat.sendMessage({ text: "Weather?" });
    (await nextCall()).callTool("weather");
    const call = await nextCall();
    call.say("Take ");
    const begun = "Wait.[tool-weather Oslo: rain in Oslo]Take ";
    await expect.poll(() => lines(first.chat)).toEqual(["Weather?", begun]);
    await first.client.close();
    await first.chat.stop();

    const [{ chat }, late] = [await open(), await open()];
    void chat.resumeStream();
    await expect.poll(() => lines(chat)).toEqual(["Weather?", begun]);
    // This aborts the first resume, which must not stop the answer.
    const resumed = chat.resumeStream();
    call.say("a ");
    await expect.poll(() => lines(chat)).toEqual(["Weather?", `${begun}a `]);
    call.finish("coat.");
    await resumed;
    expect([chat.status, lines(chat)]).toEqual(["ready", ["Weather?", `${begun}a coat.`]]);
    // The answer has ended between loading and resuming.
    await late.chat.resumeStream();
    expect(late.chat.messages).toEqual(chat.messages);
    const after = await open();
    expect(after.chat.messages).toEqual(chat.messages);
    expect(await after.transport.reconnectToStream({ chatId: "" })).toBeNull();
  });

  test("another device stops the model", async () => {
    const { open, nextCall } = newChat(kind);
    const { chat } = await open();
    const sent = chat.sendMessage({ text: "Count" });
    const call = await nextCall();
    call.say("One");
    const other = await open();
    void other.chat.resumeStream();
    await expect.poll(() => lines(other.chat)).toEqual(["Count", "One"]);
    await other.chat.stop();
    await sent;
    await expect.poll(() => call.abortSignal?.aborted).toBe(true);
    expect([chat.status, lines(chat)]).toEqual(["ready", ["Count", "One[stopped]"]]);
    for (const each of [other.chat, (await open()).chat]) expect(lines(each)).toEqual(lines(chat));
  });

  test("the model's context has no turn of an answer that was stopped before its first word", async () => {
    const { open, nextCall, log } = newChat(kind);
    const { chat } = await open();
    void chat.sendMessage({ text: "One" });
    await nextCall();
    await expect.poll(log).toContain("text-start");
    await chat.stop();
    const sent = chat.sendMessage({ text: "Two" });
    const call = await nextCall();
    call.finish("Fine.");
    await sent;
    expect(call.prompt).not.toContain("assistant");
    for (const each of [chat, (await open()).chat]) expect(lines(each)).toEqual(["One", "[stopped]", "Two", "Fine."]);
  });
});

test("a browser's tool continues the message, and does not run again after a reload", async () => {
  const { open, nextCall } = newChat("assistant");
  const onToolCall = vi.fn(() => void first.chat.addToolOutput({ tool: "locate", toolCallId: "locate", output: "harbour" }));
  const first: Awaited<ReturnType<typeof open>> = await open({
    onToolCall,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls,
  });
  const sent = first.chat.sendMessage({ text: "Where?" });
  (await nextCall()).callTool("locate");
  const call = await nextCall();
  expect(call.prompt).toContain("harbour");
  const second = await open({ onToolCall });
  const resumed = second.chat.resumeStream();
  call.finish("By the sea.");
  await Promise.all([sent, resumed]);
  for (const { chat } of [first, second, await open()])
    expect(lines(chat)).toEqual(["Where?", "Wait.[tool-locate Oslo: harbour]By the sea."]);
  expect(onToolCall).toHaveBeenCalledOnce();
});

test("another device approves a tool", async () => {
  const { open, nextCall } = newChat("assistant");
  const sent = (await open()).chat.sendMessage({ text: "Book" });
  (await nextCall()).callTool("book");
  await sent;
  const { chat } = await open();
  const id = chat.lastMessage?.parts.find((part) => "toolCallId" in part)?.approval?.id ?? "none";
  await chat.addToolApprovalResponse({ id, approved: true });
  const continued = chat.sendMessage();
  const call = await nextCall();
  const reloaded = (await open()).chat;
  call.finish("Done.");
  await Promise.all([continued, reloaded.resumeStream()]);
  for (const each of [chat, reloaded, (await open()).chat]) expect(lines(each)).toEqual(["Book", "Wait.[tool-book Oslo: booked]Done."]);
});

test("earlier messages load in pages, without those that an edit or regenerate replaced", async () => {
  const { open, nextCall, connect } = newChat("worker");
  const { chat } = await open();
  const answer = async (sent: Promise<void>, text: string) => {
    const call = await nextCall();
    call.finish(text);
    await sent;
    return call.prompt.match(/[qa]\d/g);
  };
  for (const n of [1, 2, 3, 4, 5]) await answer(chat.sendMessage({ text: `q${n}` }), `a${n}`);
  expect(await answer(chat.sendMessage({ text: "q6", messageId: chat.messages[2]!.id }), "a6")).toEqual(["q1", "a1", "q6"]);
  expect(await answer(chat.regenerate(), "a7")).toEqual(["q1", "a1", "q6"]);
  const { loadMessages } = roomTransport(connect("ann").room, { worker: "bot" });
  expect(lines({ messages: await loadMessages(2) })).toEqual(["q6", "a7"]);
  expect(await loadMessages(4)).toEqual(chat.messages);
});

test("a request waits offline, and its answer survives a disconnection", async () => {
  const { open, nextCall, bot } = newChat("worker");
  const { chat, client } = await open();
  client.disconnect();
  const sent = chat.sendMessage({ text: "Hi" });
  await expect.poll(() => client.outbox.getSnapshot().messages).toHaveLength(1);
  client.connect();
  const call = await nextCall();
  call.say("Hel");
  await expect.poll(() => lines(chat)).toEqual(["Hi", "Hel"]);
  client.disconnect();
  for (let n = 0; n < 10; n++) await bot.ask(n, { ref: crypto.randomUUID(), unread: false });
  call.finish("lo");
  client.connect();
  await sent;
  expect([chat.status, lines(chat)]).toEqual(["ready", ["Hi", "Hello"]]);
});

const toolCall = { index: 0, id: "t", function: { name: "locate", arguments: '{"city":"Oslo"}' } };

test.each([
  [{ finish_reason: "stop" }, "Soup", undefined],
  [{ finish_reason: "length" }, "Soup[length]", undefined],
  [{ delta: { tool_calls: [toolCall] }, finish_reason: "tool_calls" }, "Soup[tool-locate Oslo: input-available]", undefined],
  [{}, "Soup[error]", "the answer failed: interrupted"],
])("an app's own call that ends with %j", async (last, line, error) => {
  const { open, complete } = newChat("direct");
  complete({ delta: { content: "Soup" } }, last);
  const { chat } = await open();
  await chat.sendMessage({ text: "Lunch?" });
  expect([lines(chat), chat.error?.message]).toEqual([["Lunch?", line], error]);
  expect(lines((await open()).chat)).toEqual(lines(chat));
});

test("a refused request is an error, and no part of the chat", async () => {
  const { chat, transport } = await newChat("plain").open();
  await chat.sendMessage({ text: "x".repeat(70_000) });
  expect(chat.error).toMatchObject({ code: "too_large" });
  expect(await transport.loadMessages()).toEqual([]);
});

test("half a character in a request is replaced", async () => {
  const { open, answerWith } = newChat("worker");
  answerWith([{ type: "finish" }]);
  await (await open()).chat.sendMessage({ text: "😀😀".slice(0, 3) });
  expect(lines((await open()).chat)).toEqual(["😀\ufffd"]);
});

test("an answer fails for the worker and the page if the room refuses its last part", async () => {
  const { open, answerWith, failures } = newChat("picky");
  answerWith([{ type: "data-forbidden", data: 1 }, { type: "finish" }]);
  const { chat } = await open();
  await chat.sendMessage({ text: "Hi" });
  for (const each of [chat, (await open()).chat]) expect(lines(each)).toEqual(["Hi", "[error]"]);
  await expect.poll(() => failures).toMatchObject([{ code: "invalid" }]);
});

test("redacting a running answer ends it for the worker and the reader", async () => {
  const { open, nextCall, bot } = newChat("worker");
  const { chat, room } = await open();
  const sent = chat.sendMessage({ text: "Hi" });
  const call = await nextCall();
  call.say("Secret");
  await expect.poll(() => lines(chat)).toEqual(["Hi", "Secret"]);
  bot.redact(room.window().getSnapshot().messages[1]!.id);
  await sent;
  expect(chat.error?.message).toContain("no longer has");
  await expect.poll(() => call.abortSignal?.aborted).toBe(true);
  const reloaded = (await open()).chat;
  await reloaded.resumeStream();
  expect(lines(reloaded)).toEqual(["Hi"]);
});

test("users cannot write as the assistant or the system, and a failed worker answers once, without details", async () => {
  const { open, connect, bot } = newChat("plain");
  const { client, room } = connect("bob");
  const ask = (role: string) => room.send({ type: "ask", message: { id: role, role, parts: [{ type: "text", text: role }] }, body: [7] });
  room.sendAll([null, { type: "ask", continues: "a", tools: [null] }]);
  const [system, id] = [ask("system"), ask("user")];
  room.stream({}, { ref: id }).end({ type: "delta", text: "forged" });
  await client.outbox.drained();
  await expect(loadRequest(bot, system)).rejects.toThrow("is not a request");
  expect(await loadRequest(bot, id)).toMatchObject({ messages: [{ id: "user" }], from: "bob", body: [7] });

  const { chat } = await open();
  const generate = vi.fn(() => Promise.reject(new Error("wrong key")));
  await expect(respond(bot, id, generate)).rejects.toThrow("wrong key");
  await chat.resumeStream();
  expect([lines(chat), chat.error?.message]).toEqual([["user", "[error]"], "the answer failed: the worker failed"]);
  await respond(bot, id, generate);
  expect(generate).toHaveBeenCalledOnce();
});
