/** How the chat presents files, without a browser. */
import type { MessageFile } from "@roomkeeper/client";
import { expect, test } from "vitest";

import { formatsFor } from "../src/formats.js";
import { excerptOf, kindOf, progressOf, shapeOf } from "../src/message/files.js";
import { previewOf } from "../src/preview.js";

const file = (fields: Partial<MessageFile>): MessageFile => ({ id: "1", name: "__init__.py", type: "text/plain", size: 1, ...fields });

test("only listed types are shown in the page, whatever else the sender claims", () => {
  const types = ["image/png", "audio/ogg", "video/mp4", "image/svg+xml", "text/html", "video/x-unknown"];
  expect(types.map((type) => kindOf(file({ type, thumbnail: "2" })))).toEqual(["picture", "audio", "video", "other", "other", "other"]);
  expect(kindOf(file({ type: "image/png", size: 2 ** 30 }))).toBe("other");
});

test("a picture's frame has a usable shape", () => {
  const sizes = [{ width: 300, height: 400 }, { width: 2 ** 32 - 1, height: 1 }, { width: 1, height: 9000 }, { width: 5, height: 0 }, {}];
  expect(sizes.map((size) => shapeOf(file(size)))).toEqual([0.75, 2, 0.5, 4 / 3, 4 / 3]);
});

test("a name is not read as Markdown in a preview or a search hit", () => {
  const files = [file({})];
  expect(previewOf({ data: "**Look**", files })).toBe("Look 📎 __init__.py");
  expect(excerptOf(["__", "init", "__.py"], files)).toEqual({ parts: ["📎 __", "init", "__.py"], files: "" });
  expect(excerptOf(["**", "Look", "**"], files)).toEqual({ parts: ["", "Look", ""], files: "📎 __init__.py" });
});

test("sizes have units, and progress is weighted by size", () => {
  expect([0, 1, 1023, 1536, 2 ** 31].map(formatsFor("en").size)).toEqual(["0 B", "1 B", "1023 B", "1.5 KiB", "2 GiB"]);
  expect([progressOf([file({ progress: 1 }), file({ size: 3, progress: 0 })]), progressOf([file({ size: 0 })])]).toEqual([0.25, 0]);
});
