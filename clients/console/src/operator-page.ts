import { useEffect, useState } from "react";

/** The URL of an admin address, which nodes tell as `host:port`, or as `https://host:port` where it needs TLS. */
export function adminOrigin(admin: string): string {
  return admin.includes("://") ? admin : `http://${admin}`;
}

/**
 * The origin of the console on an admin port, if this browser reaches it. The port is mostly on the node's loopback, so it
 * is there for who works on that machine or has a tunnel to it.
 */
async function operatorPage(admin: string): Promise<string | undefined> {
  const origin = adminOrigin(admin);
  try {
    // The answer cannot be read from here, and need not be.
    await fetch(`${origin}/icon.svg`, { mode: "no-cors", signal: AbortSignal.timeout(2_000) });
    return origin;
  } catch {
    return undefined;
  }
}

/** The origin of the console at this admin address, once the browser has reached it. */
export function useOperatorPage(admin: string | null | undefined): string | undefined {
  const [reached, setReached] = useState<string>();
  useEffect(() => {
    let isOver = false;
    if (admin) {
      void operatorPage(admin).then((url) => isOver || setReached(url));
    }
    return () => {
      isOver = true;
      setReached(undefined);
    };
  }, [admin]);
  return reached;
}
