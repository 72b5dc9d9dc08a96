import type { ReactNode } from "react";

import { span } from "../ui/numbers.js";
import "./status-list.css";

/** The failures of one command for one reason, at one node in the last five minutes. */
export interface FailedRequests {
  readonly command: string;
  readonly reason: string;
  readonly count: number;
  readonly age_s: number;
  readonly is_ongoing: boolean;
}

interface FailuresProps {
  readonly failures: readonly (FailedRequests & { readonly node: number })[];
}

/** The requests that failed through no fault of their clients, by reason. */
export function Failures({ failures }: FailuresProps): ReactNode {
  const reasons = [...new Set(failures.map(({ reason }) => reason))].sort();
  return reasons.length === 0 ? null : (
    <section className="panel status-list" aria-labelledby="failures">
      <h2 id="failures">Failed requests in the last five minutes</h2>
      <ul>
        {reasons.map((reason) => (
          <Entry key={reason} reason={reason} failures={failures.filter((failed) => failed.reason === reason)} />
        ))}
      </ul>
    </section>
  );
}

function Entry({ reason, failures }: FailuresProps & { readonly reason: string }): ReactNode {
  return (
    <li>
      <p>
        <strong>{reason}</strong>{" "}
        {failures.some(({ is_ongoing }) => is_ongoing) && (
          <span className="status-list-state" data-failing>
            failing
          </span>
        )}
      </p>
      {failures.map(({ node, command, count, age_s }) => (
        <p key={`${node} ${command}`} className="hint">
          On n{node}: {count.toLocaleString("en")} × <code>{command}</code>, the latest {span(age_s)} ago
        </p>
      ))}
    </li>
  );
}
