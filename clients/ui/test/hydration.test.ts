// @vitest-environment happy-dom
import { createClient } from "@roomkeeper/client";
import { createElement, Suspense } from "react";
import { hydrateRoot } from "react-dom/client";
import { renderToString } from "react-dom/server";
import { expect, onTestFinished, test } from "vitest";

import { Avatar, ChatProvider, Inbox } from "../dist/index.js";

test("a part hydrates below a Suspense boundary, although the provider has its client by then", async () => {
  const client = createClient({ url: "http://127.0.0.1:9", user: "ann", connect: false });
  const children = createElement(Suspense, null, createElement(Inbox), createElement(Avatar, { user: "bob" }));
  const chat = createElement(ChatProvider, { client, user: "ann", people: () => ({ bob: { name: "Robert" } }), children });
  const page = document.createElement("div");
  page.innerHTML = renderToString(chat);
  const errors: unknown[] = [];
  const root = hydrateRoot(page, chat, { onRecoverableError: (error) => errors.push(error) });
  onTestFinished(async () => {
    root.unmount();
    await client.close();
  });
  await expect.poll(() => page.querySelector("input")).not.toBeNull();
  expect(errors).toEqual([]);
});
