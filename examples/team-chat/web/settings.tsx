/** The user's notifications for one conversation, and its description. */
import type { NotifyLevel, RoomInfo } from "@roomkeeper/client";
import { Dialog } from "@roomkeeper/ui";
import { type FormEvent, useState } from "react";

import { conversationOf, TITLE_MAX, TOPIC_MAX } from "../app/model.ts";
import { exactly, HOUR_MS, Problem } from "./parts.tsx";
import { me, useAction, useRoom } from "./session.ts";

const LEVELS: Record<NotifyLevel, string> = {
  default: "Automatic, by group size",
  all: "All messages",
  mentions: "Mentions and replies",
  none: "Nothing",
};

export function Settings({ info, onClose }: { info: RoomInfo; onClose: () => void }) {
  const conversation = conversationOf(info.name, me, info.meta)!;
  const isManager = info.actions?.includes("manage");
  const { notify, describe } = useRoom(info.name);
  const [title, setTitle] = useState(conversation.title);
  const [topic, setTopic] = useState(conversation.topic);
  const { error, run } = useAction();
  // `notify` replaces both fields. The inbox line then brings the new setting, on all devices.
  const { level = "default", mutedUntil } = info.notify ?? {};
  const muteFor = (hours: number) => run(() => notify({ level, mutedUntil: Date.now() + hours * HOUR_MS }));

  function save(event: FormEvent): void {
    event.preventDefault();
    run(() => describe({ meta: { ...info.meta, title, topic } }).then(onClose));
  }

  return (
    <Dialog title="Settings" onClose={onClose}>
      <div className="fields">
        <label>
          Notify me about
          <select value={level} onChange={({ target }) => run(() => notify({ level: target.value as NotifyLevel, mutedUntil }))}>
            {Object.entries(LEVELS).map(([value, label]) => (
              <option key={value} value={value}>
                {label}
              </option>
            ))}
          </select>
        </label>
        {mutedUntil ? (
          <p className="choices">
            Muted until {exactly(mutedUntil)}
            <button type="button" onClick={() => run(() => notify({ level }))}>
              Unmute
            </button>
          </p>
        ) : (
          <p className="choices">
            <button type="button" onClick={() => muteFor(1)}>
              Mute for an hour
            </button>
            <button type="button" onClick={() => muteFor(24)}>
              Mute for a day
            </button>
          </p>
        )}
        {isManager && (
          <form onSubmit={save}>
            <h3>For all members</h3>
            <label>
              Name
              <input required maxLength={TITLE_MAX} value={title} onChange={({ target }) => setTitle(target.value)} />
            </label>
            <label>
              Topic
              <input maxLength={TOPIC_MAX} value={topic} onChange={({ target }) => setTopic(target.value)} />
            </label>
            <button type="submit">Save</button>
          </form>
        )}
        <Problem>{error}</Problem>
      </div>
    </Dialog>
  );
}
