import type { Json } from "@roomkeeper/client";
import { useConnection } from "@roomkeeper/react";
import { useEffect, useLayoutEffect, useRef, useState, type KeyboardEvent, type ReactNode } from "react";

import { userKey } from "../token.js";
import { Icon } from "../ui/icon.js";
import { LONGEST, toData } from "./text.js";
import "./composer.css";

interface ComposerProps {
  readonly name: string;
  readonly onType: () => void;
  readonly onSend: (data: Json) => void;
  /** What became of the last event. */
  readonly outcome: string | undefined;
}

/** The field to write in. Enter sends, Shift+Enter begins a line. What is not sent yet is still there after a reload. */
export function Composer({ name, onType, onSend, outcome }: ComposerProps): ReactNode {
  const draft = userKey(`roomkeeper.draft.${name}`);
  const [text, setText] = useState(() => sessionStorage.getItem(draft) ?? "");
  const field = useRef<HTMLTextAreaElement>(null);
  const isOffline = useConnection().status === "offline";
  const { data, hint } = toData(text.trim());
  // The app `poll` serves the rooms `poll:…`.
  const prompt = /^[\w.-]+:/.test(name) ? 'Message, or event: {"type": …}' : `Message to ${name}`;

  useEffect(() => {
    // On a phone the keyboard would cover the messages.
    if (matchMedia("(pointer: fine)").matches) {
      field.current?.focus();
    }
  }, []);
  useEffect(() => {
    if (text === "") {
      sessionStorage.removeItem(draft);
    } else {
      sessionStorage.setItem(draft, text);
    }
  }, [draft, text]);
  useLayoutEffect(() => {
    const { current } = field;
    if (current) {
      current.style.height = "auto";
      current.style.height = `${current.scrollHeight}px`;
    }
  }, [text]);

  const send = () => {
    if (text.trim() !== "") {
      onSend(data);
      setText("");
    }
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing) {
      event.preventDefault();
      send();
    }
  };
  return (
    <form
      className="composer"
      onSubmit={(event) => {
        event.preventDefault();
        send();
      }}
    >
      <p className="hint" role="status">
        {hint ?? outcome}
      </p>
      <textarea
        ref={field}
        rows={1}
        value={text}
        maxLength={LONGEST}
        aria-label={`Message to ${name}`}
        placeholder={isOffline ? "Write; it is sent when you are back online" : prompt}
        onChange={(event) => {
          setText(event.target.value);
          if (event.target.value !== "") {
            onType();
          }
        }}
        onKeyDown={onKeyDown}
      />
      <button type="submit" className="primary icon-button" disabled={text.trim() === ""} aria-label="Send">
        <Icon name="send" />
      </button>
    </form>
  );
}
