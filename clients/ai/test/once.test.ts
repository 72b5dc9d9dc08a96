/** One request has one answer, however many workers, tabs and devices there are. */
import { lastAssistantMessageIsCompleteWithToolCalls as sendAutomaticallyWhen } from "ai";
import { describe, expect, test, vi } from "vitest";
import { idAfter } from "../src/ids.js";
import { loadRequest, respond } from "../src/index.js";
import { lines, newChat, streamOf } from "./support.js";

const located = (output: string) => ({ tool: "locate", toolCallId: "locate", output });
const question = { type: "ask", message: { id: "q", role: "user", parts: [{ type: "text", text: "Hi" }] } };

/** Two tabs whose answer has ended with a call of the browser's tool. */
async function twoTabs(kind: "assistant" | "worker") {
  const made = newChat(kind);
  const first = await made.open({ sendAutomaticallyWhen });
  const sent = first.chat.sendMessage({ text: "Where?" });
  (await made.nextCall()).callTool("locate");
  await sent;
  return { ...made, first, second: await made.open({ sendAutomaticallyWhen }), request: first.chat.lastMessage!.id };
}

test("derived ids never change, because clients of different releases must agree", () => {
  expect(idAfter("0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e01", "answer")).toBe("0f78b7c9-907a-8217-832b-c89183074994");
});

test("one of several workers runs the model, also within one client", async () => {
  const { connect, bot, log } = newChat("plain");
  const { client, room } = connect("ann");
  const id = room.send(question);
  await client.outbox.drained();
  const generate = vi.fn(() => streamOf([{ type: "finish" }]));
  await Promise.all([bot, bot, connect("bot").room, connect("bot").room].map((each) => respond(each, id, generate)));
  expect(generate).toHaveBeenCalledOnce();
  expect((await log()).match(/"open"/g)).toHaveLength(1);
});

test("one of the browsers gets a tool's call", async () => {
  const { open, nextCall } = newChat("assistant");
  const claims: boolean[] = [];
  async function tab() {
    const opened = await open({
      async onToolCall({ toolCall }): Promise<void> {
        claims.push(await opened.transport.claimToolCall(toolCall.toolCallId));
      },
    });
    return opened.chat;
  }
  const sent = (await tab()).sendMessage({ text: "Where?" });
  const call = await nextCall();
  const second = await tab();
  call.callTool("locate");
  await Promise.all([sent, second.resumeStream()]);
  expect(claims.sort()).toEqual([false, true]);
});

test("a page that learns of a tool's call and of a stop at once does not run the tool", async () => {
  const { open, bot } = newChat("plain");
  const { room, client } = await open();
  const id = room.send(question);
  await client.outbox.drained();
  const onToolCall = vi.fn();
  const late = await open({ onToolCall });
  await respond(bot, id, () => streamOf([{ type: "tool-input-available", toolCallId: "c", toolName: "locate", input: { city: "Oslo" } }]));
  await room.ask({ type: "stop" }, { ref: id, unread: false });
  const window = late.room.window();
  window.subscribe(() => {});
  await expect.poll(() => window.getSnapshot().messages[0]?.reactions).toBe(1);
  await late.chat.resumeStream();
  expect(lines(late.chat)[1]).toContain("Oslo");
  expect(onToolCall).not.toHaveBeenCalled();
});

test("the browser that gets one call of a turn gets its other calls, each once", async () => {
  const { open, nextCall } = newChat("assistant");
  const first = await open();
  const sent = first.chat.sendMessage({ text: "Where?" });
  const call = await nextCall();
  const second = await open();
  call.callTool("locate");
  await Promise.all([sent, second.chat.resumeStream()]);
  expect(await first.transport.claimToolCall("a")).toBe(true);
  expect(await second.transport.claimToolCall("b")).toBe(false);
  expect(await first.transport.claimToolCall("b")).toBe(true);
  expect(await first.transport.claimToolCall("b")).toBe(false);
});

test("no browser gets a tool's call after a stop", async () => {
  const { first, second, request } = await twoTabs("assistant");
  await second.room.ask({ type: "stop" }, { ref: request, unread: false });
  expect(await first.transport.claimToolCall("locate")).toBe(false);
});

test("a stop reaches the room while the page runs a tool of an answer that has ended", async () => {
  const { open, nextCall, log } = newChat("assistant");
  let endTool = () => {};
  const onToolCall = vi.fn(() => new Promise<void>((resolve) => (endTool = resolve)));
  const { chat, transport } = await open({ onToolCall });
  void chat.sendMessage({ text: "Where?" });
  (await nextCall()).callTool("locate");
  await expect.poll(() => onToolCall).toHaveBeenCalled();
  await expect.poll(() => transport.loadMessages()).toHaveLength(2);
  const stopped = chat.stop();
  endTool();
  await stopped;
  await expect.poll(log).toContain('"type":"stop"');
});

test("a stop reaches the room while a continuation waits for a connection", async () => {
  const { first, log } = await twoTabs("assistant");
  first.client.disconnect();
  await first.chat.addToolOutput(located("harbour"));
  await expect.poll(() => first.chat.status).toBe("submitted");
  await first.chat.stop();
  first.client.connect();
  await expect.poll(log).toContain('"type":"stop"');
});

test("the user continues an answer that was stopped after a browser's tool", async () => {
  const { open, bot, connect } = newChat("plain");
  const { chat } = await open({ onToolCall: (): void => void chat.addToolOutput(located("harbour")) });
  void chat.sendMessage({ text: "Where?" });
  await expect.poll(() => chat.messages).toHaveLength(2);
  const { id } = chat.lastMessage!;
  const { room } = connect("bot");
  room.subscribe(() => {});
  const ids = () => room.getSnapshot().messages.map((message) => message.id);
  await expect.poll(ids).toContain(id);
  const call = { type: "tool-input-available", toolCallId: "locate", toolName: "locate", input: {} };
  bot.stream({}, { ref: id }).append({ type: "delta", events: [call] });
  await expect.poll(() => lines(chat)[1]).toContain("harbour");
  await chat.stop();
  void chat.sendMessage();
  await expect.poll(ids).toContain(idAfter(id, "continuation"));
});

describe.each(["assistant", "worker"] as const)("%s", (kind) => {
  test.each(["at once", "after the end"])("a second tab that continues %s reads the first continuation", async (when) => {
    const { first, second, nextCall, open, log } = await twoTabs(kind);
    void first.chat.addToolOutput(located("harbour"));
    if (when === "at once") void second.chat.addToolOutput(located("station"));
    const call = await nextCall();
    call.finish("There.");
    const expected = ["Where?", `Wait.[tool-locate Oslo: ${call.prompt.includes("harbour") ? "harbour" : "station"}]There.`];
    await expect.poll(() => [first.chat.status, lines(first.chat)]).toEqual(["ready", expected]);
    if (when !== "at once") void second.chat.addToolOutput(located("station"));
    await expect.poll(() => [second.chat.status, lines(second.chat)]).toEqual(["ready", expected]);
    expect(lines((await open()).chat)).toEqual(expected);
    expect((await log()).match(/"continues"/g)).toHaveLength(1);
  });

  test("after a stop on another device, only the user continues the answer", async () => {
    const { open, nextCall, log } = newChat(kind);
    const { chat } = await open({ sendAutomaticallyWhen: ({ messages }) => !lines({ messages }).at(-1)?.endsWith("Done.") });
    const sent = chat.sendMessage({ text: "Weather?" });
    (await nextCall()).callTool("weather");
    await nextCall();
    const phone = (await open()).chat;
    void phone.resumeStream();
    await expect.poll(() => lines(phone).at(-1)).toContain("rain");
    await phone.stop();
    await sent;
    expect([chat.status, await log()]).toEqual(["ready", expect.not.stringContaining('"continues"')]);

    const continued = chat.sendMessage();
    (await nextCall()).finish("Done.");
    await continued;
    for (const each of [chat, (await open()).chat]) expect(lines(each)[1]).toBe("Wait.[tool-weather Oslo: rain in Oslo][stopped]Done.");
  });

  test("a tool that ends after a stop does not continue the answer", async () => {
    const { second, request, open, log } = await twoTabs(kind);
    await second.room.ask({ type: "stop" }, { ref: request, unread: false });
    const onFinish = vi.fn();
    const { chat } = await open({ sendAutomaticallyWhen, onFinish });
    await chat.addToolOutput(located("harbour"));
    await expect.poll(() => onFinish).toHaveBeenCalledWith(expect.objectContaining({ isAbort: true }));
    expect(await log()).not.toContain('"continues"');
  });

  test("a late stop ends the continuation, even if no page follows it", async () => {
    const { first, second, request, nextCall, bot } = await twoTabs(kind);
    void first.chat.addToolOutput(located("harbour"));
    const call = await nextCall();
    await first.client.close();
    second.room.send({ type: "stop", message: request }, { ref: request, unread: false });
    await expect.poll(() => call.abortSignal?.aborted).toBe(true);
    await expect.poll(() => loadRequest(bot, idAfter(request, "continuation")).catch(String)).toContain("was stopped");
  });
});
