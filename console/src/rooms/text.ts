import type { Json } from "@roomkeeper/client";

/** The server refuses longer messages; this leaves room for characters of several bytes. */
export const LONGEST = 16_000;

/** What a person wrote, if the message has that: a text, or an object with `text`, as most chats send it. Events of apps have a `type`. */
export function plainText(data: Json): string | undefined {
  if (typeof data === "string") {
    return data;
  }
  const text = typeof data === "object" && data !== null && "text" in data && !("type" in data) ? data.text : undefined;
  return typeof text === "string" ? text : undefined;
}

/** What was typed, as a message: a JSON object, such as an event for the room's app, or else text. */
export function toData(text: string): { readonly data: Json; readonly hint?: string } {
  if (!text.startsWith("{")) {
    return { data: text };
  }
  try {
    return { data: JSON.parse(text) as Json, hint: "This will be sent as JSON." };
  } catch (error) {
    return { data: text, hint: `This will be sent as text, because it is not JSON: ${(error as SyntaxError).message}` };
  }
}

/** A message in one line. */
export function oneLine(data: Json): string {
  return (plainText(data) ?? JSON.stringify(data)).replace(/\s+/g, " ").slice(0, 200);
}
