import { useConnection } from "@roomkeeper/react";

import { home } from "./home.js";

/** The address at which the page reaches the cluster now: after a failover another node's, behind a load balancer always its own. */
export function useAddress(): string {
  return useConnection().url ?? home();
}
