// The calls of rooms in memory. They wait until the test answers them.

/** As on a node: open calls of one room, and the longest chain in which each result makes the next call. */
const OPEN_MAX = 100;
const DEPTH_MAX = 32;

/** As on a node: these responses may quote a key, so their bodies are dropped. */
const hidesBody = (status) => (status >= 300 && status < 400) || [401, 403, 407].includes(status);

export class Calls {
  /** `{ room, text, ...intent }` by id. */
  #open = new Map();
  #rooms;

  /** `rooms`: `{ send(room, message), tell(room, event), deliver() }`. */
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
    const open = [...this.#open.values()].filter((other) => other.room === room).length;
    if (made.depth > DEPTH_MAX || open >= OPEN_MAX) return this.#end(made, { error: "too_many_calls" });
    this.#open.set(made.id, made);
    if (made.stream) this.#rooms.send(room, { type: "delta", call: made.id, text: "" });
  }

  /** Drops the calls of a deleted room. */
  forget(room) {
    for (const [id, call] of this.#open) if (call.room === room) this.#open.delete(id);
  }

  list() {
    return [...this.#open.values()].map((call) => {
      const { id, room, service, request } = call;
      const checkOpen = () => {
        if (!this.#open.has(id)) throw new Error(`this call to "${service}" has ended already`);
      };
      const end = (fields) => {
        checkOpen();
        this.#end(call, fields);
        this.#rooms.deliver();
      };
      return {
        id,
        room,
        service,
        request,
        delta: (text) => {
          checkOpen();
          if (!call.stream) throw new Error(`this call to "${service}" has no deltas: it needs { stream: true }`);
          call.text += text;
          this.#rooms.send(room, { type: "delta", call: id, text });
        },
        answer: (body, status = 200) =>
          end({ status, body: hidesBody(status) ? undefined : body, error: status >= 200 && status < 300 ? undefined : "status" }),
        fail: (error) => end({ error }),
      };
    });
  }

  #end({ id, room, reply, context, stream, text, depth }, fields) {
    this.#open.delete(id);
    this.#rooms.tell(room, { type: reply, call: id, context, ok: !fields.error, ...fields, text: stream ? text : undefined, depth });
  }
}
