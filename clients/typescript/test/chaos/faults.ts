/** The faults. Each is aimed at one tab: at its node, at its device's connections, or at the tab itself. */
import type { Cluster, Node } from "./cluster.js";
import type { Device } from "./device.js";
import { delayPeerLinks } from "./peer-links.js";
import type { Direction, Impairment, TcpProxy } from "./proxy.js";
import type { Tab } from "./tab.js";

/** Makes a round trip longer than a mirror's lease. */
const SLOW_LINK_MS = 900;
/** A throttled node runs in one of this many time slices. */
const THROTTLE = { slices: 5, sliceMs: 80 };

export interface Target {
  readonly cluster: Cluster;
  readonly device: Device;
  readonly tab: Tab;
  /** The tab's node, and the device's path to it. */
  readonly node: Node;
  readonly proxy: TcpProxy;
}

export interface ActiveFault {
  readonly heal: () => void | Promise<void>;
  /** Of a fault in the network, which has tested nothing without hits. */
  readonly impairment?: Impairment;
}

type Fault = (target: Target) => ActiveFault | Promise<ActiveFault>;

export const NODE_FAULTS = {
  "kill node": async ({ node }) => {
    await node.kill();
    return { heal: () => node.start() };
  },
  "freeze node": ({ node }) => {
    node.signal("SIGSTOP");
    return { heal: () => node.signal("SIGCONT") };
  },
  "cut off node": ({ cluster, node }) => delayPeerLinks(cluster.nodes, node, Infinity),
  "slow node": ({ cluster, node }) => delayPeerLinks(cluster.nodes, node, SLOW_LINK_MS),
  "throttle node": ({ node }) => {
    let slice = 0;
    const timer = setInterval(() => node.signal(++slice % THROTTLE.slices === 0 ? "SIGCONT" : "SIGSTOP"), THROTTLE.sliceMs).unref();
    return {
      heal: () => {
        clearInterval(timer);
        node.signal("SIGCONT");
      },
    };
  },
} satisfies Record<string, Fault>;

export const CONNECTION_FAULTS = {
  "silence up": ({ proxy }) => silenceDirection(proxy, "up"),
  "silence down": ({ proxy }) => silenceDirection(proxy, "down"),
  // As a router does: new connections work.
  "forget connections": ({ proxy }) => {
    const forgotten = proxy.connections;
    return silence(proxy, (connection) => forgotten.includes(connection));
  },
} satisfies Record<string, Fault>;

export const TAB_FAULTS = {
  "pause tab": async ({ tab }) => ({ heal: await tab.pause(() => tab.chat.pause()) }),
  "pause write": async ({ device, tab }) => ({ heal: await tab.pause(() => device.sendAndPause(tab)) }),
  "freeze tab": async ({ tab }) => ({ heal: await tab.freeze() }),
  "reload tab": async ({ device, tab }) => {
    await device.prepareUnload(tab);
    await tab.load();
    return { heal: () => {} };
  },
  "close tab": async ({ device, tab }) => {
    await device.prepareUnload(tab);
    await tab.close();
    return { heal: () => tab.load() };
  },
} satisfies Record<string, Fault>;

export const FAULTS = { ...NODE_FAULTS, ...CONNECTION_FAULTS, ...TAB_FAULTS };
export type FaultName = keyof typeof FAULTS;

function silenceDirection(proxy: TcpProxy, silent: Direction): ActiveFault {
  return silence(proxy, (_, direction) => direction === silent);
}

function silence(proxy: TcpProxy, affects: Impairment["affects"]): ActiveFault {
  const impairment = { affects, delayMs: Infinity, hits: 0 };
  proxy.impair(impairment);
  return { impairment, heal: () => proxy.impair(undefined) };
}
