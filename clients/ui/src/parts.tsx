/** Small components without state. */
import { useClient, useConnection } from "@roomkeeper/react";
import { type ComponentProps, forwardRef, type MouseEvent, type ReactNode, useRef, useSyncExternalStore } from "react";

import { Boundary } from "./boundary.js";
import { useChat } from "./context.js";
import { useFocusFallback } from "./focus.js";
import { hashOf } from "./place.js";
import type { Place, Styled } from "./types.js";

const ICONS = {
  back: "m14 5-7 7 7 7",
  close: "m6 6 12 12M18 6 6 18",
  send: "M12 19V5M6 11l6-6 6 6",
  edit: "m4 20 1-5L16 4l4 4L9 19zM14 6l4 4",
  delete: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  down: "M12 5v14M6 13l6 6 6-6",
  attach: "m20 11-8 8a5 5 0 0 1-7-7l8-8a3.3 3.3 0 0 1 4.7 4.7l-8 8a1.6 1.6 0 0 1-2.3-2.3L15 7",
  download: "M12 4v11M7 10l5 5 5-5M5 20h14",
  thread: "M4 5h16v11H10l-4 4v-4H4z",
  reply: "M10 5 3 12l7 7v-4c5 0 8 1 11 4-1-6-4-9.5-11-10z",
  plus: "M12 5v14M5 12h14",
  link: "M10 7H7a5 5 0 0 0 0 10h3M14 7h3a5 5 0 0 1 0 10h-3M8 12h8",
  muted: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 21h4M3 3l18 18",
  pin: "M9 4h6M10 4v6l-3 4h10l-3-4V4M12 14v7",
  archive: "M3 5h18v4H3zM5 9v10h14V9M10 13h4",
  waiting: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3 2",
  add: "M12 5v14M5 12h14",
  members: "M9 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M2 20c1-6 13-6 14 0M16 4.5a4 4 0 0 1 0 7M19 16c1.5 1 2.5 2 3 4",
  block: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M5.6 5.6l12.8 12.8",
  report: "M5 21V4h14l-3 4.5 3 4.5H5",
  more: "M5 11.5v1M12 11.5v1M19 11.5v1",
  react: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M9 9.5v1M15 9.5v1M8.5 14.5c2 2.5 5 2.5 7 0",
};

export function Icon({ name }: { name: keyof typeof ICONS }) {
  return (
    <svg className="rk-icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

interface IconButtonProps extends ComponentProps<"button"> {
  icon: keyof typeof ICONS;
  label: string;
}

export const IconButton = forwardRef<HTMLButtonElement, IconButtonProps>(function IconButton({ icon, label, ...props }, ref) {
  return (
    <button ref={ref} type="button" className="rk-quiet" data-icon={icon} aria-label={label} title={label} {...props}>
      <Icon name={icon} />
    </button>
  );
});

export function Problem({ children }: { children: ReactNode }) {
  return children ? <p role="alert">{children}</p> : null;
}

export function Loading() {
  const { texts } = useChat();
  // After a sign-out, nothing will load.
  const isClosed = useConnection().status === "closed";
  return <div className="rk-empty">{!isClosed && <small className="rk-pending">{texts.loading}</small>}</div>;
}

function SignedOut({ onRetry }: { onRetry: () => void }) {
  const { texts } = useChat();
  return (
    <div className="rk-empty">
      <p role="alert">{texts.signedOut}</p>
      <button type="button" onClick={onRetry}>
        {texts.retry}
      </button>
    </div>
  );
}

const neverChanges = () => () => {};

/** False on a server and during hydration, which below a `Suspense` happens after the provider's effects. */
function useIsHydrated(): boolean {
  return useSyncExternalStore(
    neverChanges,
    () => true,
    () => false,
  );
}

/** The outermost element of a public component. Its children can rely on a client and a browser. */
export function Frame({ kind, className = "", style, children }: Styled & { kind: "panel" | "inline"; children: ReactNode }) {
  const { options, texts, otherUser } = useChat();
  const client = useClient();
  const frame = useRef<HTMLDivElement>(null);
  const isHydrated = useIsHydrated();
  useFocusFallback(frame);
  const content = client ? children : otherUser ? <SignedOut onRetry={otherUser.reconnect} /> : <Loading />;
  return (
    <div ref={frame} className={`rk rk-${kind} ${className}`} style={style} data-rk-theme={options.theme} data-rk-layout={options.layout}>
      <Boundary texts={texts}>{isHydrated ? content : <Loading />}</Boundary>
    </div>
  );
}

export function PlaceLink({ to, ...props }: { to: Place } & ComponentProps<"a">) {
  const { goTo, options } = useChat();
  function onClick(event: MouseEvent): void {
    if (!options.place && (event.ctrlKey || event.metaKey || event.shiftKey)) return;
    event.preventDefault();
    goTo(to);
  }
  return <a {...props} href={hashOf(to)} onClick={onClick} />;
}

export function ConnectionNotice() {
  const { texts } = useChat();
  const { status, connect } = useConnection();
  if (status === "online") return null;
  const needsUser = status === "signed-out" || status === "failed";
  const isSignedOut = status === "signed-out" || status === "closed";
  return (
    <p className="rk-banner rk-offline" role="alert">
      <span>{isSignedOut ? texts.signedOut : needsUser ? texts.errorOther : texts.offline}</span>
      {needsUser && (
        <button type="button" onClick={connect}>
          {texts.retry}
        </button>
      )}
    </p>
  );
}
