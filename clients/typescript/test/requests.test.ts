/** What a page asks of its backend. */
import { expect, it } from "vitest";
import { requestFrom } from "../src/messenger.js";
import { page } from "./support/fake-device.js";

it("a group keeps its id until it is created, unless its members change", async () => {
  const { client } = await page();
  async function idOf(users: string[], reply: "lost" | "arrives"): Promise<unknown> {
    let id: unknown;
    const askBackend = async (request: object) => {
      id = Reflect.get(request, "id");
      if (reply === "lost") throw new Error("lost");
      return { room: "group:1" };
    };
    const asked = requestFrom(client, askBackend, { type: "create", title: "Chess", users });
    expect(await asked.catch(({ message }) => message)).toBe(reply === "lost" ? "lost" : "group:1");
    return id;
  }
  const withDan = await idOf(["bob", "cy", "dan"], "lost");
  const first = await idOf(["bob", "cy"], "lost");
  expect(first).toMatch(/^[\da-f-]{36}$/);
  expect(await idOf(["cy", "bob"], "arrives")).toBe(first);
  expect(new Set([withDan, first, await idOf(["bob", "cy"], "arrives")]).size).toBe(3);
});
