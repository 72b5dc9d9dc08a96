/** Stores the outputs and approvals of answers apart from the next request, which outlives their deletion. */
import { type Json, type Room, RoomkeeperError } from "@roomkeeper/client";
import type { UIMessage } from "ai";
import { idAfter, newAttempt } from "./ids.js";
import { withoutHalves } from "./json.js";
import { updatesOf } from "./tools.js";
import type { Outputs, ToolUpdate, Turn } from "./turns.js";

/** Stores the updates that `local` has and `stored` lacks. Returns those that the backend accepts only as part of a request. */
export async function storeOutputs(
  room: Room,
  local: readonly UIMessage[],
  stored: readonly UIMessage[],
  turns: readonly Turn[],
  signal?: AbortSignal,
): Promise<ToolUpdate[]> {
  const rest: ToolUpdate[] = [];
  for (const message of local) {
    const tools = updatesOf(message, stored);
    if (tools.length === 0) continue;
    signal?.throwIfAborted();
    const outputs: Outputs = { type: "outputs", message: message.id, tools };
    const isStored = !hasEarlierWorker(turns) && (await unlessAborted(store(room, outputs), signal));
    if (!isStored) rest.push(...tools);
  }
  return rest;
}

/** Returns false if the room's app refuses them, as one without the handler `outputs` does. */
async function store(room: Room, outputs: Outputs): Promise<boolean> {
  try {
    // Unlike `ask`, this leaves no copy in the outbox after a refusal.
    return await room.claim(idAfter(newAttempt(), "tools"), withoutHalves(outputs) as Json, { unread: false });
  } catch (error) {
    if (error instanceof RoomkeeperError && error.code === "invalid") return false;
    throw error;
  }
}

/** Whether the newest answer is from a worker of release 0.4, which reads only requests. Its answers have random ids. */
function hasEarlierWorker(turns: readonly Turn[]): boolean {
  const turn = turns.findLast(({ answer }) => answer);
  return turn?.answer !== undefined && !turn.answer.via && turn.answer.id !== idAfter(turn.request.id, "answer");
}

function unlessAborted<T>(work: Promise<T>, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    signal?.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}
