/** A program against `@roomkeeper/ui` of 0.7: a server renders its components, and a page without React mounts the chat. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type * as Ui from "@roomkeeper/ui";
import type * as Text from "@roomkeeper/ui/text";
import type { Browser, Page } from "playwright-core";
import { createElement } from "react";
import { renderToString } from "react-dom/server";

export interface Setting {
  readonly ui: typeof Ui;
  readonly text: typeof Text;
  /** The folder with standalone.js and style.css. */
  readonly dist: string;
  readonly browser: Browser;
  readonly url: string;
  /** Makes the names of rooms and users unique. For `store` and `open` it is the release. */
  readonly key: string;
}

/** The content of `localStorage`. */
export type Entries = Record<string, string>;

const DRAFT = "half a sentence";

const pageOf = (url: string, user: string) => `<!doctype html><title>site</title><link rel="stylesheet" href="/style.css" />
<div id="chat" style="--rk-accent: rgb(10, 104, 71)"></div>
<script type="module">
  import { createElement, mountChat, wipeChat } from "/standalone.js";

  globalThis.wipe = () => wipeChat("${user}");
  globalThis.chat = mountChat(document.querySelector("#chat"), {
    url: "${url}",
    user: "${user}",
    theme: "dark",
    locale: "de",
    people: async () => ({ bob: { name: "Bob Ray" } }),
    texts: { writeTo: (title) => "Nachricht an " + title },
    describeRoom: (room) => ({ title: room.meta?.title + "!" }),
    renderMessage: ({ message, body }) => (message.data?.price ? createElement("p", null, "Offer: " + message.data.price) : body),
    messageActions: () => [{ label: "Report", run: () => {} }],
    roomActions: () => [{ label: "Book a lesson", run: () => {} }],
    slots: { inboxHeader: createElement("button", null, "Find a tutor") },
  });
</script>`;

/** Repeats a request that the cluster cannot serve yet. */
async function call(url: string, method: string, path: string, body?: object): Promise<{ items: { data: unknown }[] }> {
  for (;;) {
    const headers = { "Roomkeeper-User": "bob" };
    const response = await fetch(`${url}/v1/rooms/${path}?route=proxy`, { method, headers, body: body ? JSON.stringify(body) : null });
    const reply = (await response.json()) as { items: { data: unknown }[]; error?: { retry?: boolean } };
    if (response.ok) return reply;
    ok(reply.error?.retry, JSON.stringify(reply));
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

/** Opens Ann's conversation with Bob, in a browser that has these entries. */
async function visit({ dist, browser, url, key }: Setting, entries: Entries, use: (page: Page, room: string) => Promise<void>) {
  const user = `ann-ui-${key}`;
  const room = `lesson-${key}`;
  await call(url, "PUT", room, { members: [{ user }], meta: { title: "Algebra" }, if_missing: true });
  const server = createServer(({ url: path }, response) => {
    const type = { "/standalone.js": "text/javascript", "/style.css": "text/css" }[path!];
    response.setHeader("content-type", type ?? "text/html").end(type ? readFileSync(dist + path) : pageOf(url, user));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const localStorage = Object.entries(entries).map(([name, value]) => ({ name, value }));
  const context = await browser.newContext({ storageState: { cookies: [], origins: [{ origin, localStorage }] } });
  try {
    context.setDefaultTimeout(120_000);
    const page = await context.newPage();
    await page.goto(`${origin}/#${room}`);
    await use(page, room);
  } finally {
    await context.close();
    server.close();
  }
}

const fieldOf = (page: Page) => page.getByPlaceholder("Nachricht an Algebra!");
const HAS_DRAFT = `Object.values(localStorage).join().includes("${DRAFT}")`;

/** Leaves a draft. */
export async function store(setting: Setting): Promise<Entries> {
  let entries: Entries = {};
  await visit(setting, {}, async (page) => {
    await fieldOf(page).fill(DRAFT);
    await page.waitForFunction(HAS_DRAFT);
    entries = await page.evaluate<Entries>("({ ...localStorage })");
  });
  return entries;
}

/** `entries` is what the release's {@link store} left. */
export async function open(setting: Setting, entries: Entries): Promise<void> {
  await visit(setting, entries, async (page) => {
    await page.waitForFunction((field) => (field as unknown as { value: string }).value !== "", await fieldOf(page).elementHandle());
    equal(await fieldOf(page).inputValue(), DRAFT);
    await page.evaluate("chat.unmount(); wipe()");
    equal(await page.evaluate(HAS_DRAFT), false);
  });
}

export async function run(setting: Setting): Promise<void> {
  renderOnServer(setting);
  equal(setting.text.previewOf({ data: { type: "say", text: "See **this**" } }), "See this");
  await visit(setting, {}, async (page, room) => {
    const contents = [{ type: "say", text: "Hello **Ann**" }, { text: "An offer", price: 20 }];
    await call(setting.url, "POST", `${room}/messages`, { messages: contents.map((data) => ({ id: randomUUID(), data })) });
    for (const text of ["Hello Ann", "Bob Ray", "Offer: 20", "Find a tutor"]) await page.getByText(text).first().waitFor();

    await fieldOf(page).fill("Hello Bob");
    await fieldOf(page).press("Enter");
    const deadline = Date.now() + 120_000;
    const lastData = async () => (await call(setting.url, "GET", `${room}/messages`)).items.at(-1)?.data;
    while (!JSON.stringify(await lastData()).includes("Hello Bob") && Date.now() < deadline) await page.waitForTimeout(50);
    deepEqual(await lastData(), { type: "say", text: "Hello Bob" });

    await page.evaluate(`chat.update({ texts: { writeTo: (title) => "Write to " + title } })`);
    await page.getByPlaceholder("Write to Algebra!").waitFor();
  });
}

function renderOnServer({ ui, url }: Setting): void {
  const place: Ui.Place = { room: "order:4711" };
  const options: Ui.ChatOptions = { url, user: "ann", token: async () => "unused", place, onNavigate: () => {} };
  ok(renderToString(createElement(ui.Chat, { ...options, className: "site", style: { height: 480 } })).includes("height:480px"));
  const parts = [
    createElement(ui.Inbox, { className: "own-inbox" }),
    createElement(ui.Conversation, { room: "order:4711", className: "own-conversation" }),
    createElement(ui.Thread, { room: "order:4711", thread: randomUUID(), className: "own-thread" }),
    createElement(ui.Composer, { room: "order:4711", className: "own-composer" }),
    createElement(ui.Search, { className: "own-search" }),
  ];
  const html = renderToString(createElement(ui.ChatProvider, options, ...parts));
  for (const { props } of parts) ok(html.includes(props.className!), props.className);
}
