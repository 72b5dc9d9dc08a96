import { app, table } from "roomkeeper:app";

type Order = { by: string; items?: [item: string, count: number][]; why?: string };
const orders = table<Order>("orders"); // by time

export default app({
  told: { // by the sessions of shop.ts
    ordered({ by, items }, { id, now }) {
      orders.set(`${now}/${id}`, { by, items });
    },
    abandoned({ by, why }, { id, now }) {
      orders.set(`${now}/${id}`, { by, why });
    },
  },
  views: {
    newest: () => orders.list({ last: 50 }),
  },
});
