/** How a chat lies in a room: each request is a message, its answer a stream that replies to it, and a stop a reaction to it. */
import type { Json, WindowItem, WindowMessage } from "@roomkeeper/client";
import type { UIMessage } from "ai";

/** A request for an answer. It has only what the room does not know yet. */
export interface Ask<M extends UIMessage = UIMessage> {
  readonly type: "ask";
  /** The user's message, unless the request continues an answer. */
  readonly message?: M;
  /** Set if `message` replaces the one with its id, and drops all that follow. */
  readonly replaces?: true;
  /** The id of the assistant's message that the answer continues. */
  readonly continues?: string;
  /** The previous request of that message. A stop of it stops this one too. */
  readonly follows?: string;
  /** For the answer that it continues. Those of other answers are here only if the backend does not support `Outputs`. */
  readonly tools?: readonly ToolUpdate[];
  /** The `body` option of `sendMessage`. */
  readonly body?: Json;
}

/** A tool's output or approval, from the browser. */
export interface ToolUpdate {
  readonly toolCallId: string;
  readonly state: (typeof UPDATED_STATES)[number];
  readonly output?: unknown;
  readonly errorText?: string;
  readonly approval?: { readonly id: string; readonly approved: boolean; readonly reason?: string };
}

/** Updates of an answer that the user did not continue. They are a separate message, so that they can be deleted with the answer. */
export interface Outputs {
  readonly type: "outputs";
  /** The id of the assistant's message. */
  readonly message: string;
  readonly tools: readonly ToolUpdate[];
}

/** Stops the answer to the request that its `ref` names. */
export interface Stop {
  readonly type: "stop";
  /** The id of the assistant's message. Its continuations stop too. */
  readonly message?: string;
  /** Set if that message is being deleted. */
  readonly deletes?: true;
}

/** Asks the worker to redact its answer to a request of the same user. */
export interface Deletion {
  readonly type: "delete";
  readonly request: string;
}

/** A request and its answer. */
export interface Turn {
  readonly request: WindowMessage;
  readonly ask: Ask;
  readonly isStopped: boolean;
  /** Whether it is stopped because the request that it follows is. */
  readonly followsStop: boolean;
  answer?: WindowMessage;
  /** Whether its answer was redacted, or was deleted before it began. */
  isRedacted: boolean;
  /** The outputs between this request and the next. They may belong to an earlier answer. */
  readonly outputs: Outputs[];
}

/** Says whose streams are answers. */
export type IsAssistant = (sender: Pick<WindowMessage, "from" | "own" | "via">) => boolean;

const UPDATED_STATES = ["output-available", "output-error", "approval-responded"] as const;

export function turnsOf(items: readonly WindowItem[], isAssistant: IsAssistant): Turn[] {
  const turns = new Map<string | undefined, Turn>();
  let outputs: Outputs[] = [];
  for (const item of items) {
    if (item.kind === "gap") {
      const turn = turns.get(item.ref);
      if (turn && item.redacted && item.redacted.from !== turn.request.from) turn.isRedacted = true;
    } else if (item.stream === "open") {
      const turn = turns.get(item.ref);
      if (turn && isAssistant(item)) turn.answer ??= item;
    } else if (isAsk(item.data)) {
      const stops = item.latestReactions.map(({ data }) => fieldsOf(data)).filter(({ type }) => type === "stop");
      const followsStop = turns.get(item.data.follows)?.isStopped ?? false;
      const isRedacted = stops.some(({ deletes }) => deletes === true);
      const isStopped = stops.length > 0 || followsStop;
      outputs = [];
      turns.set(item.id, { request: item, ask: item.data, isStopped, followsStop, isRedacted, outputs });
    } else if (isOutputs(item.data)) {
      outputs.push(item.data);
    }
  }
  return [...turns.values()];
}

export function isRefused({ request }: Turn): boolean {
  return request.state === "refused" || request.state === "uncertain";
}

/** Whether more of the answer is expected. */
export function isRunning(turn: Turn): boolean {
  if (turn.isStopped || isRefused(turn)) return false;
  return turn.answer ? turn.answer.progress === "streaming" : !turn.isRedacted;
}

/** Any user of the room can publish any data. */
function isAsk(data: unknown): data is Ask {
  const { type, message, continues, tools = [] } = fieldsOf(data);
  if (type !== "ask" || !Array.isArray(tools) || !tools.every(isToolUpdate)) return false;
  if (message === undefined) return typeof continues === "string";
  const { id, role, parts } = fieldsOf(message);
  return continues === undefined && typeof id === "string" && role === "user" && Array.isArray(parts) && parts.every(hasType);
}

export function isOutputs(data: unknown): data is Outputs {
  const { type, message, tools } = fieldsOf(data);
  return type === "outputs" && typeof message === "string" && Array.isArray(tools) && tools.every(isToolUpdate);
}

export function isDeletion(data: unknown): data is Deletion {
  const { type, request } = fieldsOf(data);
  return type === "delete" && typeof request === "string";
}

export function isToolUpdate(value: unknown): value is ToolUpdate {
  const { toolCallId, state } = fieldsOf(value);
  return typeof toolCallId === "string" && UPDATED_STATES.some((updated) => updated === state);
}

export function hasType(value: unknown): boolean {
  return typeof fieldsOf(value)["type"] === "string";
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}
