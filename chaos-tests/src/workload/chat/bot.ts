import { app, type CallResult, call, table } from "roomkeeper:app";

// Makes one call for each event, and counts the results of each. check/i36_calls.rs expects 1.
const counts = table<number>("counts");

export default app({
  on: {
    ask({ request }, { id }): void {
      call("chaos", { ...request, ask: id }, { reply: "answered", context: id, stream: request.stream });
    },
  },
  told: {
    answered({ context }: CallResult<string>): void {
      counts.set(context, (counts.get(context) ?? 0) + 1);
    },
  },
  views: {
    counts: ({ after }): [string, number][] => counts.list({ after, limit: 500 }),
  },
});
