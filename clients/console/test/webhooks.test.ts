import { randomBytes } from "node:crypto";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";

import { picture } from "./chromium.js";
import { adminUrl, open, publish } from "./pages.js";

test("operators see which webhook notifies, a failing one with its error, and then its recovery", async () => {
  let status = 503;
  const receiver = createServer((request, response) => request.resume().on("end", () => response.writeHead(status).end()));
  await new Promise<void>((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/hooks`;
  const change = async (method: string, name: string, body?: object) => {
    const headers = { "Roomkeeper-Admin": "1", "Content-Type": "application/json" };
    const answer = await fetch(`${adminUrl()}/v1/webhooks/${name}`, { method, headers, body: body ? JSON.stringify(body) : null });
    expect(answer.status, await answer.text()).toBe(204);
  };
  onTestFinished(async () => {
    receiver.close().closeAllConnections();
    for (const name of ["mailer", "push"]) await change("DELETE", name);
  });
  const secret = `whsec_${randomBytes(32).toString("base64")}`;
  await change("PUT", "mailer", { rooms: ["mail.*"], url, secret });
  await change("PUT", "push", { rooms: ["push.*"], url, secret, notify: { delay_ms: 5_000, repeat_ms: 900_000, content: false } });
  await publish("mail.orders", "ann", "one", "two");

  const page = await open(`${adminUrl()}/#/cluster`);
  const panel = page.getByRole("region", { name: "Webhooks" });
  await panel.getByText("failing in 1 room").waitFor();
  expect(await panel.getByText("Notifies").allTextContents()).toEqual([
    "Notifies about unread messages after 5 seconds, and again after 15 minutes, without their content",
  ]);
  await panel.getByText(/Last error .* in mail\.orders: .*503/).waitFor();
  await page
    .getByRole("region", { name: "Background jobs" })
    .getByText(/status 503/)
    .waitFor();
  await panel.scrollIntoViewIfNeeded();
  await picture(page, "webhooks");
  status = 200;
  await panel.getByText("2 delivered").waitFor();
});
