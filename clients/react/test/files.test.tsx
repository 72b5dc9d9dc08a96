import { act, StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { expect, onTestFinished, test, vi } from "vitest";

import { RoomkeeperProvider, useFileUrl } from "../src/index.js";
import { FakeClient } from "./fake-client.js";

test("a file's URL is renewed while it is shown, and never belongs to another file", async () => {
  vi.stubGlobal("IS_REACT_ACT_ENVIRONMENT", true);
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const fake = new FakeClient();
  const urls = new Map([["photo", "blob:photo"]]);
  const fileUrl = (id: string) =>
    id === "slow" ? new Promise(() => {}) : urls.has(id) ? Promise.resolve(urls.get(id)) : Promise.reject(new Error("gone"));
  Object.assign(fake.room("a").room, { fileUrl });
  const File = ({ id }: { id: string | undefined }) => {
    const { url, error } = useFileUrl("a", id);
    return url ?? error?.message ?? "nothing";
  };
  const page = document.createElement("div");
  const root = createRoot(page);
  const show = async (id: string | undefined, ms = 0) => {
    await act(async () =>
      root.render(
        <StrictMode>
          <RoomkeeperProvider client={fake.client}>
            <File id={id} />
          </RoomkeeperProvider>
        </StrictMode>,
      ),
    );
    await act(() => vi.advanceTimersByTimeAsync(ms));
    return page.textContent;
  };
  expect([await show("photo"), await show("slow"), await show("photo")]).toEqual(["blob:photo", "nothing", "blob:photo"]);
  urls.set("photo", "https://photo");
  expect(await show("photo", 10_000)).toBe("https://photo");
  urls.clear();
  expect(await show("photo", 10_000)).toBe("gone");
  expect([await show(undefined), vi.getTimerCount()]).toEqual(["nothing", 0]);
});
