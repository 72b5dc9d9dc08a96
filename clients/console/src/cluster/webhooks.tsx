import type { ReactNode } from "react";

import { ask, COMMAND_MS } from "../api.js";
import { home } from "../home.js";
import { count, span } from "../ui/numbers.js";
import { Problem } from "../ui/problem.js";
import { exactly } from "../ui/time.js";
import { useAnswer } from "../use-answer.js";
import "./status-list.css";

const EVERY_MS = 5_000;

interface Incident {
  readonly time: number;
  readonly room: string | null;
  readonly message: string;
}

interface Notify {
  readonly delay_ms: number;
  readonly repeat_ms: number;
  readonly content: boolean;
}

interface Webhook {
  readonly name: string;
  readonly rooms: readonly string[];
  readonly url: string;
  /** Present if it posts who has not read, instead of every item. */
  readonly notify?: Notify;
  readonly delivered: number;
  readonly missed: number;
  readonly lag_items: number;
  readonly lag_ms: number;
  readonly failing_rooms: number;
  readonly last_error: Incident | null;
  readonly last_missed: Incident | null;
}

/** The response to `GET /v1/webhooks`. */
interface Listing {
  readonly webhooks: readonly Webhook[];
  /** The nodes whose rooms are missing from the figures, and why. */
  readonly unanswered: Readonly<Record<string, string>>;
}

const fetchWebhooks = () => ask<Listing>(`${home()}/v1/webhooks`, {}, COMMAND_MS);

/** The webhooks with their lag and errors, for operators. A cluster without webhooks has no such panel. */
export function Webhooks(): ReactNode {
  const { value, error } = useAnswer(fetchWebhooks, EVERY_MS);
  if (value ? value.webhooks.length === 0 : error === undefined) {
    return null;
  }
  return (
    <section className="panel status-list" aria-labelledby="webhooks">
      <h2 id="webhooks">Webhooks</h2>
      <Problem error={error} needs="a cluster role" />
      <ul>
        {value?.webhooks.map((webhook) => (
          <Entry key={webhook.name} {...webhook} />
        ))}
      </ul>
      {Object.entries(value?.unanswered ?? {}).map(([node, why]) => (
        <p key={node} className="hint">
          The rooms of n{node} are not counted: {why}
        </p>
      ))}
    </section>
  );
}

function describeNotify({ delay_ms, repeat_ms, content }: Notify): string {
  const after = (ms: number) => `after ${span(Math.round(ms / 1_000))}`;
  return `Notifies about unread messages ${after(delay_ms)}, and again ${after(repeat_ms)}, ${content ? "with" : "without"} their content`;
}

function Entry(webhook: Webhook): ReactNode {
  const { name, rooms, url, notify, delivered, missed, lag_items, lag_ms, failing_rooms, last_error, last_missed } = webhook;
  const figures = [
    `${delivered.toLocaleString("en")} delivered`,
    lag_items > 0 && `${lag_items.toLocaleString("en")} pending for ${Math.round(lag_ms / 1_000).toLocaleString("en")} s`,
    missed > 0 && `${missed.toLocaleString("en")} missed`,
  ];
  return (
    <li>
      <p>
        <strong>{name}</strong>{" "}
        <span className="status-list-state" data-failing={failing_rooms > 0 || undefined}>
          {failing_rooms > 0 ? `failing in ${count(failing_rooms, "room")}` : "ok"}
        </span>
      </p>
      <p className="hint">
        {rooms.join(", ")} → {url}
      </p>
      {notify && <p className="hint">{describeNotify(notify)}</p>}
      <p className="hint">{figures.filter(Boolean).join(" · ")}</p>
      {last_error && <IncidentLine label="Last error" {...last_error} />}
      {last_missed && <IncidentLine label="Last loss" {...last_missed} />}
    </li>
  );
}

function IncidentLine({ label, time, room, message }: Incident & { readonly label: string }): ReactNode {
  return (
    <p className="hint">
      {label} on {exactly(time)}
      {room !== null && ` in ${room}`}: {message}
    </p>
  );
}
