/** Finds people, to start a conversation with them or to invite them. */
import { RoomkeeperError } from "@roomkeeper/client";
import { useMessenger } from "@roomkeeper/react";
import { useEffect, useState } from "react";

import { Portrait } from "../avatar.js";
import { useChat } from "../context.js";
import { useLatest } from "../latest.js";
import { Problem } from "../parts.js";
import type { AllTexts } from "../texts.js";
import type { Person } from "../types.js";
import { FormDialog } from "./parts.js";
import type { SendRequest } from "./requests.js";

const DELAY_MS = 200;
const FOUND_MAX = 50;
/** The backend's limits. */
const CHOSEN_MAX = 99;
export const TITLE_LENGTH_MAX = 200;

type Chosen = ReadonlyMap<string, Person>;

/** `people` is undefined until the first answer. */
function useFoundPeople(query: string): { people?: [string, Person][]; hasFailed?: true } {
  const findPeople = useLatest(useChat().options.findPeople);
  const [found, setFound] = useState<ReturnType<typeof useFoundPeople>>({});
  useEffect(() => {
    let isOver = false;
    async function find(): Promise<void> {
      try {
        const entries = Object.entries((await findPeople.current?.(query)) ?? {});
        if (!isOver) setFound({ people: entries.flatMap(([id, person]) => (person ? [[id, person]] : [])) });
      } catch (error) {
        console.warn("The chat's callback `findPeople` failed:", error);
        if (!isOver) setFound({ hasFailed: true });
      }
    }
    const timer = setTimeout(find, query ? DELAY_MS : 0);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [findPeople, query]);
  return found;
}

interface PickerProps {
  excluded: readonly string[];
  chosen: Chosen;
  onChange: (chosen: Chosen) => void;
}

function Picker({ excluded, chosen, onChange }: PickerProps) {
  const { user, texts } = useChat();
  const { blocked } = useMessenger();
  const [query, setQuery] = useState("");
  const { people, hasFailed } = useFoundPeople(query.trim());
  const offered = (people ?? []).filter(([id]) => id !== user && !excluded.includes(id) && !blocked.has(id)).slice(0, FOUND_MAX);
  // Those who were chosen in an earlier search stay in sight.
  const rows = [...offered, ...[...chosen].filter(([id]) => !offered.some(([other]) => other === id))];

  function toggle(id: string, person: Person): void {
    const next = new Map(chosen);
    if (!next.delete(id)) next.set(id, person);
    onChange(next);
  }

  return (
    <>
      <input
        type="search"
        aria-label={texts.findPeople}
        placeholder={texts.findPeople}
        value={query}
        onChange={({ target }) => setQuery(target.value)}
        onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
      />
      <div className="rk-people rk-found">
        <Problem>{hasFailed && texts.errorOther}</Problem>
        <div role="status">{people && offered.length === 0 && <p className="rk-start">{texts.nobodyMatches}</p>}</div>
        {rows.map(([id, person]) => (
          <label key={id} className="rk-person">
            <Portrait seed={id} name={person.name} avatar={person.avatar} />
            <span>
              <bdi>{person.name}</bdi>
            </span>
            <input
              type="checkbox"
              checked={chosen.has(id)}
              disabled={!chosen.has(id) && chosen.size >= CHOSEN_MAX}
              onChange={() => toggle(id, person)}
            />
          </label>
        ))}
      </div>
    </>
  );
}

interface DialogProps {
  send: SendRequest;
  onClose: () => void;
}

/** Says which of the chosen people the backend has refused, so that the user can leave them out. */
function nameRefused(error: unknown, chosen: Chosen, texts: AllTexts): never {
  const person = error instanceof RoomkeeperError && error.user !== undefined ? chosen.get(error.user) : undefined;
  throw person ? new Error(texts.cannotContact(person.name), { cause: error }) : error;
}

/** One person without a name makes a direct conversation. Anything else makes a group. */
export function NewConversation({ send, onClose }: DialogProps) {
  const { texts, goTo } = useChat();
  const [chosen, setChosen] = useState<Chosen>(new Map());
  const [title, setTitle] = useState("");
  const users = [...chosen.keys()];
  const isGroup = users.length > 1 || title.trim() !== "";
  async function start(): Promise<void> {
    goTo({ room: await send(isGroup ? { type: "create", title, users } : { type: "open", user: users[0]! }) });
  }
  return (
    <FormDialog
      title={texts.newConversation}
      submitLabel={isGroup ? texts.createGroup : texts.startConversation}
      isIncomplete={users.length === 0}
      onSubmit={() => start().catch((error) => nameRefused(error, chosen, texts))}
      onClose={onClose}
    >
      <Picker excluded={[]} chosen={chosen} onChange={setChosen} />
      <label className="rk-field">
        <span>{texts.groupName}</span>
        <input dir="auto" maxLength={TITLE_LENGTH_MAX} value={title} onChange={({ target }) => setTitle(target.value)} />
      </label>
    </FormDialog>
  );
}

export function Invitation({ room, members, send, onClose }: DialogProps & { room: string; members: readonly string[] }) {
  const { texts } = useChat();
  const [chosen, setChosen] = useState<Chosen>(new Map());
  return (
    <FormDialog
      title={texts.invite}
      submitLabel={texts.invite}
      isIncomplete={chosen.size === 0}
      onSubmit={() => send({ type: "invite", room, users: [...chosen.keys()] }).catch((error) => nameRefused(error, chosen, texts))}
      onClose={onClose}
    >
      <Picker excluded={members} chosen={chosen} onChange={setChosen} />
    </FormDialog>
  );
}
