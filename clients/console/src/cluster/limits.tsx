import type { ReactNode } from "react";

import { ask, COMMAND_MS } from "../api.js";
import { home } from "../home.js";
import { size } from "../ui/numbers.js";
import { Problem } from "../ui/problem.js";
import { useAnswer } from "../use-answer.js";
import "../ui/table.css";
import "./limits.css";

const EVERY_MS = 5_000;

interface Listed {
  readonly subject: string;
  readonly limit: { readonly messages_per_second: number | null; readonly bytes: number | null };
  /** `null` for the limit that each user's own rooms have separately. */
  readonly usage: { readonly messages_per_second: number; readonly bytes: number; readonly refused: number } | null;
}

/** The response to `GET /v1/limits`. */
interface Listing {
  readonly limits: readonly Listed[];
  readonly own_rooms: readonly Listed[];
  readonly errors: readonly string[];
}

const fetchLimits = () => ask<Listing>(`${home()}/v1/limits`, {}, COMMAND_MS);
const whole = (number: number) => Math.round(number).toLocaleString("en");

/** The limits of users and prefixes with their usage, for operators. A cluster without limits has no such panel. */
export function Limits(): ReactNode {
  const { value, error } = useAnswer(fetchLimits, EVERY_MS);
  if (value ? value.limits.length + value.errors.length === 0 : error === undefined) {
    return null;
  }
  return (
    <section className="panel limits" aria-labelledby="limits">
      <h2 id="limits">Limits</h2>
      <Problem error={error} needs="a cluster role" />
      {value && <Table heading="Subject" rows={value.limits} />}
      {value && value.own_rooms.length > 0 && <Table heading="Own rooms nearest to their limit" rows={value.own_rooms} />}
      {value?.errors.map((why) => (
        <p key={why} className="hint">
          Incomplete: {why}
        </p>
      ))}
    </section>
  );
}

function Table({ heading, rows }: { readonly heading: string; readonly rows: readonly Listed[] }): ReactNode {
  return (
    <table className="table" aria-label={heading}>
      <thead>
        <tr>
          <th>{heading}</th>
          <th className="table-number">Messages/s</th>
          <th className="table-number">Stored</th>
          <th className="table-number">Refused</th>
        </tr>
      </thead>
      <tbody>
        {rows.map(({ subject, limit, usage }) => (
          <tr key={subject}>
            <td>{subject}</td>
            <td className="table-number">{usedOf(usage?.messages_per_second, limit.messages_per_second, whole)}</td>
            <td className="table-number">{usedOf(usage?.bytes, limit.bytes, size)}</td>
            <td className="table-number">{usage ? whole(usage.refused) : "–"}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** `12 of 100`; `12` without a limit; `100 each` for the limit of each user's own rooms. */
function usedOf(used: number | undefined, allowed: number | null, format: (number: number) => string): string {
  if (used === undefined) {
    return allowed === null ? "–" : `${format(allowed)} each`;
  }
  return allowed === null ? format(used) : `${format(used)} of ${format(allowed)}`;
}
