/** Parses the server-sent events that nodes write: each field has one line. `EventSource` cannot send a body or headers. */
import type { ByteStream } from "../../platform/http.js";

/** Far above any frame. */
const LINE_LENGTH_MAX = 64 * 1024 * 1024;

export interface ServerEvent {
  /** `comment` for a comment. */
  event?: string;
  id?: string;
  data?: string;
}

/** Yields complete events only: a cut stream loses its last part. */
export async function* readEvents(body: ByteStream): AsyncGenerator<ServerEvent> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let partial = "";
  let event: ServerEvent = {};
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = decoder.decode(chunk.value, { stream: true }).split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop()!;
    if (partial.length > LINE_LENGTH_MAX) throw new Error(`an event has more than ${LINE_LENGTH_MAX} characters`);
    for (const line of lines) {
      const field = /^(event|id|data): ?([^\r]*)/.exec(line);
      if (field) {
        event[field[1] as keyof ServerEvent] = field[2]!;
      } else if (line.startsWith(":")) {
        yield { event: "comment" };
      } else if (line.trim() === "") {
        if (event.data !== undefined) yield event;
        event = {};
      }
    }
  }
}
