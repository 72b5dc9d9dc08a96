/** What the dialogs about people have in common. */
import type { FormEvent, ReactNode } from "react";

import { Avatar } from "../avatar.js";
import { useChat } from "../context.js";
import { Dialog } from "../dialog.js";
import { useAction } from "../errors.js";
import { Problem } from "../parts.js";
import { usePeople } from "../people.js";

export function PersonRow({ id, note, children }: { id: string; note?: string | undefined; children?: ReactNode }) {
  const { name } = usePeople([id])(id);
  return (
    <li className="rk-person">
      <Avatar user={id} />
      <span>
        <bdi>{name}</bdi>
        {note && <small>{note}</small>}
      </span>
      {children}
    </li>
  );
}

interface FormDialogProps {
  title: string;
  submitLabel: string;
  isDangerous?: boolean;
  isIncomplete?: boolean;
  /** The dialog closes when this succeeds, and otherwise shows the error. */
  onSubmit: () => Promise<unknown>;
  onClose: () => void;
  children?: ReactNode;
}

export function FormDialog({ title, submitLabel, isDangerous, isIncomplete, onSubmit, onClose, children }: FormDialogProps) {
  const { texts } = useChat();
  const { error, isBusy, run } = useAction();
  function submit(event: FormEvent): void {
    event.preventDefault();
    // This form may be inside another one in React's tree.
    event.stopPropagation();
    if (!isBusy) run(() => onSubmit().then(onClose));
  }
  return (
    <Dialog title={title} onClose={onClose}>
      <form className="rk-form" aria-busy={isBusy} onSubmit={submit}>
        {children}
        <Problem>{error}</Problem>
        <p className="rk-choices">
          <button type="button" onClick={onClose}>
            {texts.cancel}
          </button>
          <button type="submit" className={isDangerous ? "rk-danger" : undefined} disabled={isIncomplete}>
            {submitLabel}
          </button>
        </p>
      </form>
    </Dialog>
  );
}
