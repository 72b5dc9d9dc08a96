import { app, refuse, table } from "roomkeeper:app";

const votes = table<string>("votes"); // the room's rows: what each user chose

export default app({
  on: {
    vote({ choice }, { from }) {
      if (typeof choice !== "string" || choice.length > 40) refuse("a choice is a short text"); // clients can send anything
      if (votes.get(from)) refuse("you have voted already");
      votes.set(from, choice);
      return votes.list().filter(([, other]) => other === choice).length;
    },
  },
  views: {
    result() {
      const counts: Record<string, number> = Object.create(null); // a choice may be "constructor"
      for (const [, choice] of votes.list()) counts[choice] = (counts[choice] ?? 0) + 1;
      return counts;
    },
  },
});
