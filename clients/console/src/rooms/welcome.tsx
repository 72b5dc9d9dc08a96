import type { ReactNode } from "react";

import { toRoom } from "../route.js";
import { useAddress } from "../use-address.js";
import "./welcome.css";

/** What is there before a room is open. */
export function Welcome({ isFirst }: { readonly isFirst: boolean }): ReactNode {
  const address = useAddress();
  return (
    <div className="welcome">
      {isFirst ? (
        <>
          <h1>Start with a room</h1>
          <p>A room is there as soon as somebody writes to it or joins it.</p>
          <a className="button primary" href={toRoom("hello")}>
            Open the room “hello”
          </a>
        </>
      ) : (
        <>
          <h1>Choose a room</h1>
          <p>Or type a new name into the field above the list.</p>
        </>
      )}
      <p className="hint">From a terminal:</p>
      <pre>{`roomkeeper room publish hello 'Hello, world' --url ${address}`}</pre>
    </div>
  );
}
