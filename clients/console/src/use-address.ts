import { useConnection } from "@roomkeeper/react";
import { useMemo } from "react";

import type { Endpoint } from "./api.js";
import { home } from "./home.js";
import { useSession } from "./session.js";

/** The address at which the page reaches the cluster now: after a failover another node's, behind a load balancer always its own. */
export function useAddress(): string {
  return useConnection().url ?? home();
}

/** The cluster's current address with the user's name, for requests about rooms. */
export function useEndpoint(): Endpoint {
  const url = useAddress();
  const session = useSession();
  const user = session.phase === "ready" ? session.name : undefined;
  return useMemo(() => ({ url, user }), [url, user]);
}
