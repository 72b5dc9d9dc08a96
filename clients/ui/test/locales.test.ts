/** The type `AllTexts` keeps the translations complete. These tests check what it cannot. */
import { expect, test } from "vitest";

import { ar } from "../src/locales/ar.js";
import { de } from "../src/locales/de.js";
import { es } from "../src/locales/es.js";
import { fr } from "../src/locales/fr.js";
import { ENGLISH } from "../src/texts.js";

test.for(Object.entries({ ar, de, es, fr }))("%s uses every argument, and names every category of emoji", ([, texts]) => {
  const sizeOf = (text) => (typeof text === "string" ? undefined : text.length);
  for (const [key, text] of Object.entries(ENGLISH)) expect(sizeOf(texts[key]), key).toBe(sizeOf(text));
});

test("counts take each language's plural forms", () => {
  expect([1, 2, 3, 11, 100, 103].map(ar.replyCount)).toEqual(["رد واحد", "ردّان", "3 ردود", "11 ردًا", "100 رد", "103 ردود"]);
  expect([0, 1, 2].map(fr.newMessageCount)).toEqual(["0 nouveau message", "1 nouveau message", "2 nouveaux messages"]);
  expect([1, 2].map(de.replyCount)).toEqual(["1 Antwort", "2 Antworten"]);
  expect([["Ana"], ["Ana", "Inés"]].map(es.typing)).toEqual(["Ana está escribiendo…", "Ana e Inés están escribiendo…"]);
});
