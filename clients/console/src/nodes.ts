/** The cluster as this browser saw it last: the page goes on when the node that served it dies. */
import type { ClusterMap, NodeEntry } from "./api.js";
import { home, scoped } from "./home.js";

const CLUSTER_KEY = "roomkeeper.cluster";

export function recall(): ClusterMap | undefined {
  const text = localStorage.getItem(scoped(CLUSTER_KEY));
  return text === null ? undefined : (JSON.parse(text) as ClusterMap);
}

export function remember(cluster: ClusterMap): void {
  localStorage.setItem(scoped(CLUSTER_KEY), JSON.stringify(cluster));
}

/**
 * Whether the page at `address` came through a proxy or a load balancer. Then this browser may not reach the URLs that nodes
 * advertise. The host alone does not tell, since a node has several names.
 */
export function isBehindProxy(cluster: ClusterMap, address = home()): boolean {
  const advertised = cluster.nodes.find((node) => node.node === cluster.node)?.url;
  if (advertised === undefined || cluster.nodes.filter((node) => node.url === advertised).length > 1) {
    return true;
  }
  const [page, node] = [new URL(address), new URL(advertised)];
  return page.pathname !== "/" || page.protocol !== node.protocol || page.port !== node.port;
}

/** The nodes whose client URLs a page on the client port may use. */
export function directNodes(cluster: ClusterMap | undefined): readonly NodeEntry[] {
  return cluster === undefined || isBehindProxy(cluster) ? [] : cluster.nodes;
}

/** Where to connect: this page's address first. */
export function addresses(cluster: ClusterMap | undefined): string[] {
  return [...new Set([home(), ...directNodes(cluster).map((node) => node.url)])];
}
