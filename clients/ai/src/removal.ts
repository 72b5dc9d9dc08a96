/** Removes a message of `useChat` from the room, where it has other ids and may be several items. */
import type { Room, RoomWindow, WindowItem, WindowMessage, WindowSnapshot } from "@roomkeeper/client";
import { entriesOf, loadOlderUntil } from "./history.js";
import { type Deletion, type IsAssistant, isOutputs, isRunning, type Stop, type Turn, turnsOf } from "./turns.js";
import { until, untilAtEnd, whileOpen } from "./watch.js";

/** Resolves when the room has removed the content. */
export function deleteMessage(room: Room, id: string, isAssistant: IsAssistant): Promise<void> {
  return whileOpen(room.window(), async (window) => {
    const select = ({ items }: WindowSnapshot) => turnsOf(items, isAssistant);
    const isOrigin = ({ request, ask }: Turn) => request.id === id || (ask.message?.id === id && !ask.replaces);
    const turns = turnsToDelete(select(await loadOlderUntil(window, (snapshot) => select(snapshot).some(isOrigin))), id);
    if (turns.length === 0) throw new Error(`the chat has no message ${id}`);

    const unanswered = turns.filter((turn) => turn.request.state !== "refused" && (isRunning(turn) || !(turn.answer || turn.isRedacted)));
    const stop = { type: "stop", deletes: true } satisfies Stop;
    await Promise.all(unanswered.map(({ request }) => room.ask(stop, { ref: request.id, unread: false })));

    const requests = new Map(turns.map(({ request }) => [request.id, request]));
    const isAnswer = (item: WindowMessage) => item.stream === "open" && requests.has(item.ref ?? "") && isAssistant(item);
    const removeAnswers = () => {
      const answers = window.getSnapshot().messages.filter(isAnswer);
      return Promise.all(answers.map((answer) => removeAnswer(room, window, answer, requests.get(answer.ref!)!)));
    };
    const findOutputs = () => {
      const { messages } = window.getSnapshot();
      return messages.filter(({ data }) => isOutputs(data) && requests.has(data.message)).map((outputs) => outputs.id);
    };
    const redactAll = (ids: readonly string[]) => Promise.all(ids.map((each) => redact(room, window, each)));
    // Without their request, an answer and its outputs could not be found again.
    await removeAnswers();
    await redactAll([...findOutputs(), ...[...requests.keys()].filter((request) => request !== id)]);
    // An answer may have begun just before its stop, and another page may have stored outputs meanwhile.
    await removeAnswers();
    await redactAll(findOutputs());
  });
}

/** The turns of an assistant's message. Or those of each version of a user's message, and those that its edits have hidden. */
function turnsToDelete(turns: readonly Turn[], id: string): Turn[] {
  const isVersion = ({ ask }: Turn) => ask.message?.id === id;
  const shown = new Set(entriesOf(turns, false).flatMap((entry) => entry.turns));
  const span = turns.slice(Math.max(turns.findIndex(isVersion), 0), turns.findLastIndex(isVersion) + 1);
  const requests = new Set([id, ...span.filter((turn) => isVersion(turn) || !shown.has(turn)).map(({ request }) => request.id)]);
  return turns.filter(({ request, ask }) => requests.has(request.id) || requests.has(ask.continues ?? ""));
}

async function removeAnswer(room: Room, window: RoomWindow, answer: WindowMessage, request: WindowMessage): Promise<void> {
  if (answer.via || answer.own || !request.own) return redact(room, window, answer.id);
  // The room would refuse this user's redaction of a worker's message.
  await room.ask({ type: "delete", request: request.id } satisfies Deletion, { unread: false });
  await until(window, (snapshot) => isRemoved(snapshot, answer.id));
}

async function redact(room: Room, window: RoomWindow, id: string): Promise<void> {
  const redaction = room.redact(id);
  await until(window, (snapshot) => {
    const change = snapshot.items.find((item) => item.id === id)?.change;
    if (change?.id !== redaction) return isRemoved(snapshot, id);
    if (change.state === "refused" || change.state === "uncertain") throw change.error;
    return false;
  });
}

function isRemoved({ status, messages }: WindowSnapshot, id: string): boolean {
  return status === "live" && !messages.some((message) => message.id === id);
}

/** The worker's side: redacts its answers to a request, if `user` has made that request. Resolves when they are removed. */
export function deleteAnswers(room: Room, { request }: Deletion, user: string): Promise<void> {
  return whileOpen(room.window({ ref: request }), async (window) => {
    await untilAtEnd(window);
    const { root, messages } = await loadOlderUntil(window, () => false);
    if (!root || authorOf(root) !== user) return;
    const answers = messages.filter(({ own, stream }) => own && stream === "open");
    await Promise.all(answers.map(({ id }) => redact(room, window, id)));
  });
}

function authorOf(item: WindowItem): string | undefined {
  return item.kind === "gap" ? item.redacted?.from : item.from;
}
