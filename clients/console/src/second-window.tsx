import type { ReactNode } from "react";

import { NAMES, useSession } from "./session.js";
import { useAddress } from "./use-address.js";

/** Opens the same page as another person. Only where users are taken at their word. */
export function SecondWindow(): ReactNode {
  const session = useSession();
  const address = useAddress();
  if (session.phase !== "ready" || session.name === undefined) {
    return null;
  }
  const { name } = session;
  const other = NAMES.find((other) => other > name) ?? "ann";
  return (
    <a className="button" target="_blank" rel="noreferrer" href={`${address}/?user=${other}${location.hash}`}>
      Open another window as {other}
    </a>
  );
}
