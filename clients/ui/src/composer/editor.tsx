/** The field that writes or edits a message. It completes mentions. */
import { type ClipboardEvent, type KeyboardEvent, type ReactNode, type RefObject, useId, useLayoutEffect, useState } from "react";

import { Avatar, Portrait } from "../avatar.js";
import { useChat } from "../context.js";
import { isComposing, isTouchScreen } from "../input.js";
import { trimMessage } from "../message/markdown.js";
import { type Candidate, escapeName, suggest, typedName } from "../message/mentions.js";
import { IconButton, Problem } from "../parts.js";

const TEXT_MAX = 4000;

interface EditorProps {
  field: RefObject<HTMLTextAreaElement | null>;
  label: string;
  text: string;
  candidates: readonly Candidate[];
  mayBeEmpty?: boolean;
  onSubmit: (text: string) => void;
  onPick?: (candidate: Candidate) => void;
  onPaste?: (event: ClipboardEvent) => void;
  onInput: (text: string) => void;
  onCancel?: () => void;
  /** Default: `onCancel`. */
  onEscape?: (() => void) | undefined;
  /** Called for the up arrow in an empty field. */
  onUp?: (() => void) | undefined;
  /** Further buttons. */
  children?: ReactNode;
}

/** For browsers without the style `field-sizing`. */
function growWithText(field: HTMLTextAreaElement): void {
  if (CSS.supports("field-sizing", "content")) return;
  // The row keeps its height during the measurement, or the list above it would lose its position.
  const row = field.parentElement!;
  row.style.minHeight = `${row.offsetHeight}px`;
  field.style.height = "";
  if (field.value) field.style.height = `${field.scrollHeight}px`;
  row.style.minHeight = "";
}

export function Editor({
  field,
  label,
  text,
  candidates,
  mayBeEmpty,
  onSubmit,
  onPick,
  onPaste,
  onInput,
  onCancel,
  onEscape = onCancel,
  onUp,
  children,
}: EditorProps) {
  const { texts } = useChat();
  // The caret's position after the last input. It is 0 once the suggestions are dismissed.
  const [caret, setCaret] = useState(0);
  const [chosen, setChosen] = useState(0);
  const listId = useId();
  const typed = typedName(text.slice(0, caret));
  const suggestions = typed === undefined ? [] : suggest(typed, candidates);
  const suggestion = suggestions[chosen];
  const trimmed = trimMessage(text);
  const excess = trimmed.length - TEXT_MAX;
  // A phone's keyboard has no Shift+Enter, so its Enter starts a new line.
  const doesEnterSend = !isTouchScreen();

  useLayoutEffect(() => growWithText(field.current!));

  function readField({ value, selectionStart }: HTMLTextAreaElement): void {
    setCaret(selectionStart);
    setChosen(0);
    onInput(value);
  }

  function complete(candidate: Candidate): void {
    field.current!.setRangeText(`@${escapeName(candidate.name)} `, caret - typed!.length - 1, caret, "end");
    onPick?.(candidate);
    readField(field.current!);
  }

  function submit(): void {
    if (!(trimmed || mayBeEmpty) || excess > 0) return;
    onSubmit(trimmed);
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (event.shiftKey || isComposing(event)) return;
    const actions: Record<string, (() => void) | undefined> = suggestion
      ? {
          Enter: () => complete(suggestion),
          Tab: () => complete(suggestion),
          Escape: () => setCaret(0),
          ArrowDown: () => setChosen((chosen + 1) % suggestions.length),
          ArrowUp: () => setChosen((chosen || suggestions.length) - 1),
        }
      : { Enter: doesEnterSend ? submit : undefined, Escape: onEscape, ArrowUp: text ? undefined : onUp };
    const action = actions[event.key];
    if (!action) return;
    event.preventDefault();
    event.stopPropagation();
    action();
  }

  return (
    <>
      <Problem>{excess > 0 && texts.tooLong(excess, excess + TEXT_MAX)}</Problem>
      <div className="rk-editor">
        {suggestion && (
          <div
            id={listId}
            className="rk-suggestions"
            role="listbox"
            aria-label={texts.suggestions}
            onMouseDown={(event) => event.preventDefault()}
          >
            {suggestions.map((candidate, index) => (
              <button
                key={candidate.id ?? ""}
                id={listId + index}
                type="button"
                role="option"
                tabIndex={-1}
                aria-selected={index === chosen}
                onClick={() => complete(candidate)}
              >
                {candidate.id ? <Avatar user={candidate.id} /> : <Portrait seed="" name={candidate.name} />} <bdi>{candidate.name}</bdi>{" "}
                {!candidate.id && <small>{texts.everybody}</small>}
              </button>
            ))}
          </div>
        )}
        <textarea
          ref={field}
          rows={1}
          dir={text ? "auto" : undefined}
          enterKeyHint={doesEnterSend ? "send" : "enter"}
          aria-label={label}
          aria-invalid={excess > 0}
          aria-autocomplete="list"
          aria-controls={suggestion && listId}
          aria-activedescendant={suggestion && listId + chosen}
          placeholder={label}
          value={text}
          onChange={({ target }) => readField(target)}
          onSelect={({ currentTarget: { selectionStart } }) => setCaret((old) => (old === selectionStart ? old : 0))}
          onBlur={() => setCaret(0)}
          onKeyDown={onKeyDown}
          onPaste={onPaste}
        />
        {children}
        {onCancel && <IconButton icon="close" label={texts.cancel} onClick={onCancel} />}
        {/* The field keeps the focus, and a phone its keyboard. */}
        <IconButton
          icon="send"
          label={onCancel ? texts.save : texts.send}
          onMouseDown={(event) => event.preventDefault()}
          onClick={submit}
        />
      </div>
    </>
  );
}
