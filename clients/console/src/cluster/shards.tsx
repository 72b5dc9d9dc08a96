import { type ReactNode, useState } from "react";

import type { ShardUsage } from "../api.js";
import { NodeTag } from "../ui/node-tag.js";
import { size } from "../ui/numbers.js";
import "../ui/table.css";
import "./shards.css";

/** Rows before "Show all". */
const FIRST_ROWS = 5;

const whole = (number: number) => number.toLocaleString("en");

const COLUMNS = [
  { figure: "messages_per_s", title: "Messages/s", format: whole },
  { figure: "deliveries_per_s", title: "Deliveries/s", format: whole },
  { figure: "subscribers", title: "Subscribers", format: whole },
  { figure: "size_bytes", title: "On disk", format: size },
] as const;

type Figure = (typeof COLUMNS)[number]["figure"];

interface ShardsProps {
  readonly usage: readonly ShardUsage[];
  readonly onChoose: (shard: number | undefined) => void;
}

/** The highest first. Among equals, the larger shard comes first. */
export function rank(usage: readonly ShardUsage[], figure: Figure): ShardUsage[] {
  return usage.toSorted((a, b) => b[figure] - a[figure] || b.size_bytes - a.size_bytes || a.shard - b.shard);
}

/** Each shard's load and size. */
export function Shards({ usage, onChoose }: ShardsProps): ReactNode {
  const [order, setOrder] = useState<Figure>("messages_per_s");
  const [showsAll, setShowsAll] = useState(false);
  const rows = rank(usage, order).slice(0, showsAll ? undefined : FIRST_ROWS);
  return (
    <section className="panel shards" aria-labelledby="shards">
      <h2 id="shards">Shards</h2>
      <div className="shards-scroll">
        <table className="table" aria-labelledby="shards">
          <thead>
            <tr>
              <th>Shard</th>
              <th>Owner</th>
              {COLUMNS.map(({ figure, title }) => (
                <th key={figure} className="table-number" aria-sort={figure === order ? "descending" : undefined}>
                  <button type="button" onClick={() => setOrder(figure)}>
                    {title}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody onPointerLeave={() => onChoose(undefined)}>
            {rows.map((row) => (
              <tr key={row.shard} onPointerEnter={() => onChoose(row.shard)}>
                <td>s{row.shard}</td>
                <td>
                  <NodeTag node={row.owner} />
                </td>
                {COLUMNS.map(({ figure, format }) => (
                  <td key={figure} className="table-number">
                    {format(row[figure])}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p className="shards-foot">
        <span className="hint">As each owner measures them. New rows count on disk once they are flushed.</span>
        {usage.length > FIRST_ROWS && (
          <button type="button" onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? `Show ${FIRST_ROWS}` : `Show all ${usage.length}`}
          </button>
        )}
      </p>
    </section>
  );
}
