import { Component, type ReactNode } from "react";

import type { Texts } from "./texts.js";

/** A second error within this time would probably repeat without end. */
const RESTART_INTERVAL_MS = 10_000;

interface BoundaryProps {
  texts: Pick<Texts, "errorOther" | "retry">;
  children: ReactNode;
}

interface BoundaryState {
  hasFailed: boolean;
}

/**
 * Keeps an error from unmounting the host's page. React reports it. The children are mounted again, which repairs elements that a browser's
 * extension has changed.
 */
export class Boundary extends Component<BoundaryProps, BoundaryState> {
  override state: BoundaryState = { hasFailed: false };
  #failedAt = 0;

  static getDerivedStateFromError(): BoundaryState {
    return { hasFailed: true };
  }

  readonly #restart = (): void => this.setState({ hasFailed: false });

  override componentDidCatch(): void {
    if (Date.now() - this.#failedAt > RESTART_INTERVAL_MS) this.#restart();
    this.#failedAt = Date.now();
  }

  override render(): ReactNode {
    const { texts, children } = this.props;
    if (!this.state.hasFailed) return children;
    return (
      <div className="rk-empty">
        <p role="alert">{texts.errorOther}</p>
        <button type="button" onClick={this.#restart}>
          {texts.retry}
        </button>
      </div>
    );
  }
}
