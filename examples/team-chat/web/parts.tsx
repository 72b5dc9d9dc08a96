/** Small parts of the team's own dialogs and buttons. */
import { usePresence } from "@roomkeeper/react";
import { Avatar } from "@roomkeeper/ui";
import type { ComponentProps, ReactNode } from "react";

import { GENERAL } from "../app/model.ts";

export const HOUR_MS = 3_600_000;

const ICONS = {
  public: "M5 9h15M4 15h15M11 4 8 20M16 4l-3 16",
  private: "M6 11h12v9H6zM8.5 11V8a3.5 3.5 0 0 1 7 0v3",
  plus: "M12 5v14M5 12h14",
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
    <button type="button" aria-label={label} title={label} {...props}>
      <Icon name={icon} />
    </button>
  );
}

/** Everybody belongs to #general, so its presence says who is online. */
export function Teammate({ user }: { user: string }) {
  const isOnline = usePresence(GENERAL).members.some((member) => member.user === user);
  return (
    <span className={isOnline ? "presence online" : "presence"}>
      <Avatar user={user} />
    </span>
  );
}

export function Problem({ children }: { children: ReactNode }) {
  return children ? <p role="alert">{children}</p> : null;
}

export const exactly = (time: number): string => new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
