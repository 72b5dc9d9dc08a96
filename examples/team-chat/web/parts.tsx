/** Small components without state. */
import type { ComponentProps, ReactNode } from "react";

import { BOT } from "../app/model.ts";

const ICONS = {
  public: "M5 9h15M4 15h15M11 4 8 20M16 4l-3 16",
  private: "M6 11h12v9H6zM8.5 11V8a3.5 3.5 0 0 1 7 0v3",
  bot: "M4 8h16v12H4zM12 8V3M9 13v2M15 13v2",
  plus: "M12 5v14M5 12h14",
  back: "m14 5-7 7 7 7",
  close: "m6 6 12 12M18 6 6 18",
  send: "M12 19V5M6 11l6-6 6 6",
  edit: "m4 20 1-5L16 4l4 4L9 19zM14 6l4 4",
  delete: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  down: "M12 5v14M6 13l6 6 6-6",
  attach: "m20 11-8 8a5 5 0 0 1-7-7l8-8a3.3 3.3 0 0 1 4.7 4.7l-8 8a1.6 1.6 0 0 1-2.3-2.3L15 7",
  download: "M12 4v11M7 10l5 5 5-5M5 20h14",
  done: "m5 13 5 5 9-11",
  thread: "M4 5h16v11H10l-4 4v-4H4z",
  link: "M10 7H7a5 5 0 0 0 0 10h3M14 7h3a5 5 0 0 1 0 10h-3M8 12h8",
  bell: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 21h4",
  muted: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 21h4M3 3l18 18",
  settings: "M4 7h16M4 17h16M9 4v6M15 14v6",
  leave: "M10 4H5v16h5M10 12h10M16 8l4 4-4 4",
  members: "M9 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M2 21c0-8 14-8 14 0M17 5c3 1 3 5 0 6M19 15c2 1 3 3 3 6",
};

export function Icon({ name }: { name: keyof typeof ICONS }) {
  return (
    <svg className="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

export function IconButton({ icon, label, ...props }: { icon: keyof typeof ICONS; label: string } & ComponentProps<"button">) {
  return (
    <button type="button" className={`quiet ${icon}`} aria-label={label} title={label} {...props}>
      <Icon name={icon} />
    </button>
  );
}

export function Avatar({ user, isOnline = false }: { user: string; isOnline?: boolean }) {
  if (user === BOT)
    return (
      <span className="avatar bot">
        <Icon name="bot" />
      </span>
    );
  const hue = [...user].reduce((sum, letter) => (sum * 41 + letter.charCodeAt(0)) % 360, 0);
  return (
    <span className={isOnline ? "avatar online" : "avatar"} style={{ background: `oklch(0.53 0.13 ${hue})` }} aria-hidden="true">
      {user[0]}
    </span>
  );
}

export function Problem({ children }: { children: ReactNode }) {
  return children ? <p role="alert">{children}</p> : null;
}

function showModal(dialog: HTMLDialogElement | null): void {
  if (dialog && !dialog.open) dialog.showModal();
}

export function Dialog({ title, onClose, children }: { title: string; onClose: () => void; children: ReactNode }) {
  return (
    // The list or thread around it must not react to its keys.
    <dialog ref={showModal} onClose={onClose} onKeyDown={(event) => event.stopPropagation()} aria-label={title}>
      <header>
        <h2>{title}</h2>
        {/* Closing the element returns the focus to the button that opened it. */}
        <IconButton icon="close" label="Close" onClick={({ currentTarget }) => currentTarget.closest("dialog")?.close()} />
      </header>
      {children}
    </dialog>
  );
}
