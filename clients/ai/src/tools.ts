/** Outputs and approvals of tools, which the browser adds to an assistant's message. */
import { isToolUIPart, type UIMessage, type UIMessageChunk } from "ai";
import { ChunkReader } from "./chunks.js";
import { isToolUpdate, type ToolUpdate, type Turn } from "./turns.js";

export function toolPartsOf(messages: readonly UIMessage[]) {
  return messages.flatMap(({ parts }) => parts.filter(isToolUIPart));
}

/** The ids of the calls that have an output or have failed. */
export function endedCalls(parts: readonly { readonly toolCallId: string; readonly state: string }[]): string[] {
  return parts.filter(({ state }) => state === "output-available" || state === "output-error").map(({ toolCallId }) => toolCallId);
}

/** Users can answer an open question of a tool, but cannot change its input or an earlier output. */
function accepts(state: string | undefined, update: ToolUpdate): boolean {
  if (update.state === "approval-responded") return state === "approval-requested";
  return state === "input-available" || state === "approval-requested" || state === "approval-responded";
}

function updateOf({ toolCallId, state, output, errorText, approval }: ToolUpdate): ToolUpdate {
  return { toolCallId, state, output, ...(errorText !== undefined && { errorText }), ...(approval && { approval }) };
}

/** What the browser's copy of a message has that the room's lacks. */
export function updatesOf(local: UIMessage, stored: readonly UIMessage[]): ToolUpdate[] {
  const known = toolPartsOf(stored.filter(({ id }) => id === local.id));
  const states = new Map(known.map(({ toolCallId, state }) => [toolCallId, state]));
  const parts: unknown[] = toolPartsOf([local]);
  return parts
    .filter(isToolUpdate)
    .filter((part) => accepts(states.get(part.toolCallId), part))
    .map(updateOf);
}

/** The updates of the assistant's message `id` that were stored separately after this turn's request. */
export function outputsAfter({ outputs }: Turn, id: string): ToolUpdate[] {
  return outputs.filter(({ message }) => message === id).flatMap(({ tools }) => tools);
}

export function applyUpdates(message: UIMessage, updates: readonly ToolUpdate[]): void {
  for (const update of updates) {
    const part = toolPartsOf([message]).findLast(({ toolCallId }) => toolCallId === update.toolCallId);
    if (!part || !accepts(part.state, update)) continue;
    // The other fields of an approval are the backend's.
    const decision = { approved: update.approval?.approved === true, reason: update.approval?.reason };
    Object.assign(part, updateOf(update), { approval: part.approval && { ...part.approval, ...decision } });
  }
}

/** The chunks that give these calls their outputs. */
export function* outputChunks(updates: readonly ToolUpdate[], calls: ReadonlySet<string>): Generator<UIMessageChunk> {
  for (const { toolCallId, state, output, errorText = "" } of updates) {
    if (!calls.has(toolCallId)) continue;
    if (state === "output-available") yield { type: "tool-output-available", toolCallId, output };
    if (state === "output-error") yield { type: "tool-output-error", toolCallId, errorText };
  }
}

/** Chunks that show the same as `chunk`, but never make `useChat` call `onToolCall`. */
export function withoutToolRun(chunk: UIMessageChunk): UIMessageChunk[] {
  if (chunk.type !== "tool-input-available") return [chunk];
  const { input, ...call } = chunk;
  return [
    { ...call, type: "tool-input-start" },
    { type: "tool-input-delta", toolCallId: call.toolCallId, inputTextDelta: JSON.stringify(input) },
  ];
}

/** Rebuilds a message up to the answer of its last turn, since `useChat` resumes from an empty message. */
export function* replayEarlier(turns: readonly Turn[], outputs: readonly ToolUpdate[]): Generator<UIMessageChunk> {
  const calls = new Set<string>();
  for (const turn of turns) {
    yield* outputChunks(turn.ask.tools ?? [], calls);
    if (turn === turns.at(-1)) return yield* outputChunks(outputs, calls);
    for (const chunk of new ChunkReader().read(turn)) {
      if (chunk.type === "tool-input-available") {
        calls.add(chunk.toolCallId);
        yield* withoutToolRun(chunk);
      } else if (!["tool-input-start", "tool-input-delta", "error", "abort"].includes(chunk.type)) {
        yield chunk;
      }
    }
  }
}
