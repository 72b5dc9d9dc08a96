import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parseOptions } from "../src/options.js";
import { planRates } from "../src/rates.js";
import { signalLeads, TYPING_INTERVAL_MS, typeAndSend } from "../src/typing.js";

test("400 users have enough rooms for the full rates", () => {
  expect(planRates(parseOptions(["--users", "400"]))).toEqual({ low: 20, high: 200, roomCount: 500, large: 4 });
});

test("fewer users get two lower rates", () => {
  expect(planRates(parseOptions(["--users", "10"]))).toEqual({ low: 2.6, high: 5.2, roomCount: 13, large: 2 });
});

test("users repeat their typing signal as often as the components do", () => {
  const component = readFileSync(new URL("../../../../clients/ui/src/composer/typing.tsx", import.meta.url), "utf8");
  expect(component).toContain(`const TYPING_INTERVAL_MS = ${TYPING_INTERVAL_MS};`);
});

test("only a keystroke sends a typing signal", () => {
  expect(signalLeads(8_000)).toEqual([24_000, 15_900, 7_800]);
  expect(signalLeads(2_000)).toHaveLength(12);
});

test("each slot sends its own draft, and types later ones", async () => {
  const typed: number[] = [];
  const sent: number[] = [];
  await typeAndSend({ slotMs: 1, isOver: (ms) => ms >= 3 }, [20, 10], (slot) => ({
    signalTyping: () => typed.push(slot),
    send: () => sent.push(slot),
  }));
  expect(sent).toEqual([0, 1, 2]);
  expect(typed.toSorted()).toEqual([10, 11, 12, 20, 21, 22]);
});
