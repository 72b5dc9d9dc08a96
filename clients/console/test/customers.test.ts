import { expect, onTestFinished, test } from "vitest";

import { picture } from "./chromium.js";
import { adminUrl, open, publish } from "./pages.js";

test("operators see what a customer uses of its limit", async () => {
  const change = async (method: string, body?: object) => {
    const headers = { "Roomkeeper-Admin": "1", "Content-Type": "application/json" };
    const answer = await fetch(`${adminUrl()}/v1/limits/prefix:acme.`, { method, headers, body: body ? JSON.stringify(body) : null });
    expect(answer.ok, await answer.text()).toBe(true);
  };
  onTestFinished(() => change("DELETE"));
  await change("PUT", { messages_per_second: 2_000, bytes: 5_000_000 });
  await publish("acme.orders", "ann", "x".repeat(2_000));

  const page = await open(`${adminUrl()}/#/cluster`);
  const row = page.getByRole("region", { name: "Limits" }).getByRole("row", { name: /prefix:acme\./ });
  await row.getByText("2.1 kB of 5 MB").waitFor();
  await row.getByText(/of 2,000/).waitFor();
  await row.scrollIntoViewIfNeeded();
  await picture(page, "limits");
});
