import { app, refuse, table, tell, value } from "roomkeeper:app";

const name = value<string>("name");
const cart = table<number>("cart");
const ITEMS = ["tea", "coffee", "cake"];

export default app({
  session: { idle: "20m", lifetime: "8h", place: "local" }, // a room for each visitor, written as if there were only one
  on: {
    login({ user }) {
      if (typeof user !== "string" || !user || user.length > 80) refuse("a name has 1 to 80 characters");
      name.set(user);
      return `hello, ${user}`; // the answer, for the sender alone; the same again for a retry
    },
    add({ item, count = 1 }) {
      if (!name.get()) refuse("log in first");
      if (!ITEMS.includes(item)) refuse(`we only sell ${ITEMS.join(", ")}`);
      if (!Number.isInteger(count) || count < 1 || count > 99) refuse("you can add 1 to 99 at a time");
      cart.set(item, (cart.get(item) ?? 0) + count);
      return Object.fromEntries(cart.list());
    },
    buy(_, { room }) {
      const items = cart.list();
      if (!items.length) refuse("your cart is empty");
      tell("orders:today", { type: "ordered", by: name.get(), items });
      for (const [item] of items) cart.delete(item);
      tell(room, { type: "end" });
    },
  },
  views: {
    cart: () => ({ name: name.get() ?? null, items: Object.fromEntries(cart.list()) }),
  },
  ended(why) { // "idle", "lifetime" or "closed"; then the room is deleted
    if (cart.list().length) tell("orders:today", { type: "abandoned", by: name.get(), why });
  },
});
