/** The bot: it asks a model, runs the tool if the model calls it, and then asks once more. */
import { type CallResult, type Context, call, table } from "roomkeeper:app";

/** The stand-in ignores the model. A real service needs the name of one of its own. */
const MODEL = "stand-in";
const PROMPT = "You are a bot in a team chat. Answer briefly. You may use Markdown, except for headings, tables and images.";
const DAY_MS = 86_400_000;

const TOOL = {
  name: "days_until",
  description: "Counts the days from today (UTC) to a date. The count is negative for a past date.",
  parameters: { type: "object", properties: { date: { type: "string", description: "YYYY-MM-DD" } }, required: ["date"] },
};

interface Question {
  from: string;
  text: string;
  thread: string | undefined;
}

/** Open questions, by message id. A call's context cannot hold the text, because it stays in the log when the message is deleted. */
const questions = table<Question>("questions");

/** A model's arguments are untrusted. It is told about its mistakes, so that it can still answer. */
function runTool(name: string, json: string): { days: number } | { error: string } {
  if (name !== TOOL.name) return { error: `the only tool is ${TOOL.name}` };
  let date: unknown;
  try {
    date = JSON.parse(json).date;
  } catch {
    return { error: "the arguments must be a JSON object" };
  }
  const time = typeof date === "string" ? Date.parse(date) : Number.NaN;
  if (Number.isNaN(time) || new Date(time).toISOString().slice(0, 10) !== date) return { error: "date must be a day as YYYY-MM-DD" };
  return { days: time / DAY_MS - Math.floor(Date.now() / DAY_MS) };
}

function callModel(id: string, { text, thread }: Question, toolMessages: object[]): void {
  const request = {
    model: MODEL,
    messages: [{ role: "system", content: PROMPT }, { role: "user", content: text }, ...toolMessages],
    tools: [{ type: "function", function: TOOL }],
    tool_choice: toolMessages.length > 0 ? "none" : "auto",
    stream: true,
  };
  call("team-bot", request, { reply: "answered", context: id, stream: true, ref: thread });
}

/** Starts the answer to a message, in its thread if it has one. */
export function ask(text: string, { id, from, ref }: Context): void {
  const question = { from, text, thread: ref };
  questions.set(id, question);
  callModel(id, question, []);
}

/** Closes the question, so that a model gets at most one round of tool calls. */
export function handleResult({ context: id, ok, text, toolCalls = [] }: CallResult<string | undefined>): void {
  const question = id && questions.get(id);
  if (!question) return;
  questions.delete(id);
  if (!ok || toolCalls.length === 0) return;
  const requested = toolCalls.map((tool) => ({ id: tool.id, type: "function", function: { name: tool.name, arguments: tool.arguments } }));
  callModel(id, question, [
    { role: "assistant", content: text || null, tool_calls: requested },
    ...toolCalls.map((tool) => ({ role: "tool", tool_call_id: tool.id, content: JSON.stringify(runTool(tool.name, tool.arguments)) })),
  ]);
}

export function forgetQuestion(id: string): void {
  questions.delete(id);
}

export function forgetQuestionsOf(user: string): void {
  // A room has at most 100 open calls.
  for (const [id, { from }] of questions.list()) if (from === user) questions.delete(id);
}
