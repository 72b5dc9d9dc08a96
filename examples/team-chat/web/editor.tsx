/** The field that writes or edits a message. It completes mentions. */
import { type ClipboardEvent, type KeyboardEvent, type ReactNode, type RefObject, useId, useState } from "react";

import { BOT, EVERYBODY, TEXT_MAX } from "../app/model.ts";
import { Avatar, IconButton, Problem } from "./parts.tsx";
import { me } from "./session.ts";

const SUGGESTIONS_MAX = 6;

export interface EditorProps {
  field: RefObject<HTMLTextAreaElement | null>;
  label: string;
  initial: string | (() => string);
  users: string[];
  mayBeEmpty?: boolean;
  /** Returns whether the text was accepted, which clears the field. */
  onSubmit: (text: string) => boolean;
  onPaste?: (event: ClipboardEvent) => void;
  onInput?: (text: string) => void;
  onCancel?: () => void;
  /** Called for the up arrow in an empty field. */
  onUp?: () => void;
  /** Further buttons. */
  children?: ReactNode;
}

export function focusAtEnd(field: HTMLTextAreaElement | null): void {
  field?.focus();
  field?.setSelectionRange(field.value.length, field.value.length);
}

export function Editor({ field, label, initial, users, mayBeEmpty, onSubmit, onPaste, onInput, onCancel, onUp, children }: EditorProps) {
  const [text, setText] = useState(initial);
  // The caret's position after the last input. It is 0 once the suggestions are dismissed.
  const [caret, setCaret] = useState(0);
  const [chosen, setChosen] = useState(0);
  const listId = useId();
  const prefix = /(?:^|[\s(])@([\w-]*)$/.exec(text.slice(0, caret))?.[1]?.toLowerCase();
  const suggestions = [...users, BOT, EVERYBODY]
    .filter((user) => prefix !== undefined && user.startsWith(prefix) && user !== prefix && user !== me)
    .slice(0, SUGGESTIONS_MAX);
  const suggestion = suggestions[chosen];
  const excess = text.trim().length - TEXT_MAX;

  function readField({ value, selectionStart }: HTMLTextAreaElement): void {
    setText(value);
    setCaret(selectionStart);
    setChosen(0);
    onInput?.(value);
  }

  function complete(user: string): void {
    field.current!.setRangeText(`${user} `, caret - prefix!.length, caret, "end");
    readField(field.current!);
  }

  function submit(): void {
    if (!(text.trim() || mayBeEmpty) || excess > 0) return;
    if (onSubmit(text.trim())) setText("");
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (event.shiftKey || event.nativeEvent.isComposing) return;
    const actions: Record<string, (() => void) | undefined> = suggestion
      ? {
          Enter: () => complete(suggestion),
          Tab: () => complete(suggestion),
          Escape: () => setCaret(0),
          ArrowDown: () => setChosen((chosen + 1) % suggestions.length),
          ArrowUp: () => setChosen((chosen || suggestions.length) - 1),
        }
      : { Enter: submit, Escape: onCancel, ArrowUp: text ? undefined : onUp };
    const action = actions[event.key];
    if (!action) return;
    event.preventDefault();
    event.stopPropagation();
    action();
  }

  return (
    <>
      <Problem>{excess > 0 && `This message is too long: remove ${excess} of its ${excess + TEXT_MAX} characters.`}</Problem>
      <div className="editor">
        {suggestion && (
          <div id={listId} role="listbox" aria-label="People to mention" onMouseDown={(event) => event.preventDefault()}>
            {suggestions.map((user) => (
              <button
                key={user}
                id={listId + user}
                type="button"
                role="option"
                tabIndex={-1}
                aria-selected={user === suggestion}
                onClick={() => complete(user)}
              >
                <Avatar user={user} /> {user} {user === EVERYBODY && <small>everybody here</small>}
              </button>
            ))}
          </div>
        )}
        <textarea
          ref={field}
          rows={1}
          aria-label={label}
          aria-invalid={excess > 0}
          aria-autocomplete="list"
          aria-controls={suggestion && listId}
          aria-activedescendant={suggestion && listId + suggestion}
          placeholder={label}
          value={text}
          onChange={({ target }) => readField(target)}
          onSelect={({ currentTarget: { selectionStart } }) => setCaret((old) => (old === selectionStart ? old : 0))}
          onBlur={() => setCaret(0)}
          onKeyDown={onKeyDown}
          onPaste={onPaste}
        />
        {children}
        {onCancel && <IconButton icon="close" label="Cancel" onClick={onCancel} />}
        <IconButton icon="send" label={onCancel ? "Save" : "Send"} onClick={submit} />
      </div>
    </>
  );
}
