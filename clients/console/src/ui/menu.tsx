import { useEffect, useRef, type MouseEvent, type ReactNode } from "react";
import "./menu.css";

interface MenuProps {
  /** Says what it is for, to who cannot see the button. */
  readonly label: string;
  readonly button: ReactNode;
  readonly children: ReactNode;
}

/** A button that opens a small panel below it. Escape or a click elsewhere closes it. */
export function Menu({ label, button, children }: MenuProps): ReactNode {
  const details = useRef<HTMLDetailsElement>(null);
  useEffect(() => {
    const close = (event: Event) => {
      const menu = details.current;
      // A dialog that the menu opened returns the focus to it.
      if (!menu?.open || document.querySelector("dialog[open]")) {
        return;
      }
      if (event instanceof KeyboardEvent) {
        if (event.key === "Escape") {
          dismiss(menu);
        }
      } else if (!menu.contains(event.target as Node)) {
        menu.open = false;
      }
    };
    document.addEventListener("pointerdown", close);
    document.addEventListener("keydown", close);
    return () => {
      document.removeEventListener("pointerdown", close);
      document.removeEventListener("keydown", close);
    };
  }, []);
  return (
    <details ref={details} className="menu">
      <summary aria-label={label}>{button}</summary>
      <div className="menu-panel">{children}</div>
    </details>
  );
}

/** An entry that acts at once, without a dialog, and closes its menu. */
export function MenuAction({ onChoose, children }: { readonly onChoose: () => void; readonly children: ReactNode }): ReactNode {
  const choose = (event: MouseEvent<HTMLButtonElement>) => {
    const menu = event.currentTarget.closest("details");
    if (menu) {
      dismiss(menu);
    }
    onChoose();
  };
  return (
    <button type="button" onClick={choose}>
      {children}
    </button>
  );
}

/** Closes a menu, and returns the focus to its button. */
function dismiss(menu: HTMLDetailsElement): void {
  menu.open = false;
  menu.querySelector("summary")?.focus();
}
