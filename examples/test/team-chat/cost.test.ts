/** A benchmark, run only with MEASURE=1: the CPU time that the page's main thread spends on a new message. */
import { setTimeout } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";

import { button, openBrowser, scrollToStart } from "./pages.js";
import { notes, startChat } from "./start.js";

const WARM_UP = 10;
const SAMPLES = 41;
/** Includes marking the message as read, and storing it on the device. */
const SETTLE_MS = 600;

const median = (times: number[]) => times.slice(WARM_UP).sort((one, other) => one - other)[SAMPLES >> 1]!;

test.runIf(process.env["MEASURE"])("a new message costs the same with 200 and with 5,000 loaded", { timeout: 900_000 }, async () => {
  const chat = await startChat(1);
  onTestFinished(chat.stop);
  const { signIn } = await openBrowser(chat.origin);

  /** Scrolls through a channel of this size, and returns a function that measures one message in milliseconds. */
  async function load(user: string, size: number): Promise<() => Promise<number>> {
    const room = await chat.joinChannel(`size-${size}`, "ann", user);
    for (let count = 0; count < size; count += 200) await chat.post(user, room, ...notes(200));
    const page = await signIn(user, 1, `#${room}`);
    await scrollToStart(page);
    await button(page, "Jump to latest").click();
    const session = await page.context().newCDPSession(page);
    await session.send("Performance.enable", { timeDomain: "threadTicks" });
    const cpuSeconds = async () =>
      (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration")!.value;
    return async () => {
      const before = await cpuSeconds();
      const [id] = await chat.post("ann", room, "One more message.");
      do await setTimeout(SETTLE_MS);
      while (await page.evaluate((id) => !document.querySelector(`[data-id="${id}"]`), id));
      return ((await cpuSeconds()) - before) * 1000;
    };
  }

  const [measureSmall, measureLarge] = [await load("bob", 200), await load("carol", 5000)];
  const small: number[] = [];
  const large: number[] = [];
  for (let turn = 0; turn < WARM_UP + SAMPLES; turn++) {
    small.push(await measureSmall());
    large.push(await measureLarge());
  }
  const ratio = median(large) / median(small);
  console.log(`200 loaded: ${median(small).toFixed(1)} ms; 5,000 loaded: ${median(large).toFixed(1)} ms; ratio ${ratio.toFixed(2)}`);
  // The margin is for noise.
  expect(ratio).toBeLessThan(1.2);
});
