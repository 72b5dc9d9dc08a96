import { expect, test } from "vitest";
import { app, refuse, rooms, send } from "../src/index.js";

const told = {
  joined: ({ user }: { user: string }) => (user === "eve" ? refuse("not eve") : send(`+${user}`)),
  left: ({ user }: { user: string }) => send(`-${user}`),
};

test("joined and left alternate for each user, also after a refusal", () => {
  const { join, leave, sent, lost } = rooms({ hall: app({ arrivals: true, told }) });
  for (const step of [leave, join, join, leave, leave, join]) for (const user of ["bob", "eve"]) step("hall:a", user);
  expect(sent("hall:a")).toEqual(["+bob", "-bob", "+bob"]);
  expect(lost).toHaveLength(3);
});

test("an app has to ask for arrivals, and cannot in sessions", () => {
  const { join, sent } = rooms({ hall: app({ told }) });
  join("hall:a");
  expect(sent("hall:a")).toEqual([]);
  expect(() => app({ arrivals: true, session: {} })).toThrow("a session has one visitor");
});
