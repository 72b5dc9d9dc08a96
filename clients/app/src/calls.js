// The calls of rooms in memory. They wait until the test answers them.
import { randomUUID } from "node:crypto";

/** As on a node: open calls of one room, and the longest chain in which each result makes the next call. */
const OPEN_MAX = 100;
const DEPTH_MAX = 32;

/** As on a node: these responses may quote a key, so their bodies are dropped. */
const hidesBody = (status) => (status >= 300 && status < 400) || [401, 403, 407].includes(status);

/** As on a node: the fields of a result whose model stopped for this reason. */
function finished({ finishReason = "stop", toolCalls = [], usage } = {}) {
  const hasTools = toolCalls.length > 0;
  if (finishReason === "stop" || finishReason === "tool_calls")
    return hasTools ? { finishReason: "tool_calls", toolCalls, usage } : { finishReason, usage };
  return {
    finishReason,
    usage,
    error: finishReason === "length" ? "too_large" : "interrupted",
    skipped: hasTools ? ["tool_calls"] : undefined,
  };
}

export class Calls {
  /** `{ room, text, messageId, message, ...intent }` by id. */
  #open = new Map();
  #rooms;

  /** `rooms`: `{ open(room, id, data) → message, send(room, data), tell(room, event, ref), deliver() }`. */
  constructor(rooms) {
    this.#rooms = rooms;
  }

  /** Takes what a handler's `call` or `cancel` has told. */
  take(room, { call, cancel }) {
    if (cancel) {
      if (this.#open.get(cancel)?.room === room) this.#end(this.#open.get(cancel), { error: "cancelled" });
      return;
    }
    const made = { ...call, room, text: "" };
    if (made.stream) {
      made.messageId = randomUUID();
      made.message = this.#rooms.open(room, made.messageId, { type: "delta", call: made.id, text: "" });
    }
    const open = [...this.#open.values()].filter((other) => other.room === room).length;
    if (made.depth > DEPTH_MAX || open >= OPEN_MAX) return this.#end(made, { error: "too_many_calls" });
    this.#open.set(made.id, made);
  }

  /** Drops the calls of a deleted room. */
  forget(room) {
    for (const [id, call] of this.#open) if (call.room === room) this.#open.delete(id);
  }

  list() {
    return [...this.#open.values()].map((call) => {
      const { id, room, service, request, ref, messageId } = call;
      const checkOpen = () => {
        if (!this.#open.has(id)) throw new Error(`this call to "${service}" has ended already`);
      };
      const end = (fields) => {
        checkOpen();
        this.#end(call, fields);
        this.#rooms.deliver();
      };
      const checkStream = () => {
        if (!call.stream) throw new Error(`this call to "${service}" has no deltas: it needs { stream: true }`);
      };
      return {
        id,
        room,
        service,
        request,
        ref,
        messageId,
        delta: (text, events) => {
          checkOpen();
          checkStream();
          if (events && !call.events) throw new Error(`this call to "${service}" stores no events: it needs { stream: "events" }`);
          if (call.message.redacted) return end();
          call.text += text;
          this.#rooms.send(room, { type: "delta", call: id, text, ...(events && { events }) });
        },
        finish: (details) => {
          checkStream();
          end({ status: 200, ...finished(details) });
        },
        answer: (body, status = 200) =>
          end({ status, body: hidesBody(status) ? undefined : body, error: status >= 200 && status < 300 ? undefined : "status" }),
        fail: (error) => end({ error }),
      };
    });
  }

  #end({ id, room, reply, context, stream, text, depth, messageId, message }, ending) {
    const fields = message?.redacted ? { error: "cancelled", text: "" } : ending;
    this.#open.delete(id);
    this.#rooms.tell(
      room,
      { type: reply, call: id, context, ok: !fields.error, text: stream ? text : undefined, ...fields, depth },
      messageId,
    );
  }
}
