import { app, refuse, send, tell, value } from "roomkeeper:app";

// Money that moves between rooms. Later versions differ in this number; check/apps.rs has the same rules.
const VERSION = 1;
const balance = value<number>("balance");
const left = () => balance.get() ?? 100_000;

export default app({
  inputs: "private",
  on: {
    pay({ to, amount, after }, { id }) {
      if (amount > left()) refuse(`only ${left()} left`);
      balance.set(left() - amount);
      tell(to, { type: "credit", amount, by: id }, after);
      return [VERSION, left()];
    },
    look: () => [VERSION, left()],
  },
  told: {
    credit({ amount, by }) {
      balance.set(left() + amount);
      send({ type: "paid", amount, by }); // the event itself is private
    },
  },
  views: { left },
});
