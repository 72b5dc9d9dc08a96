/** A webhook can leave the content of its messages out. A message that is read later, for the same event, must then lack it too. */
import type { Message } from "../types.js";

export function hasContent({ data, data_b64, files, parts }: Message<unknown>): boolean {
  return [data, data_b64, files, parts].some((content) => content !== undefined);
}

export function withoutContent<Data>({ id, offset, from, time, ref, thread, via }: Message<Data>): Message<Data> {
  return { id, offset, from, time, ...(ref && { ref }), ...(thread && { thread }), ...(via && { via }) };
}
