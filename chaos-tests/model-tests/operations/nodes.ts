/** Operations on the nodes. They change nothing in the model, except that a user's publish may be in flight. */
import assert from "node:assert/strict";
import { USERS, type User } from "../state.js";
import type { Node } from "../system/node.js";
import type { System } from "../system/system.js";
import { type Context, canWrite, type Operation, operation, publish } from "./operation.js";

/** The parts of the admin route `/v1/cluster` that say who owns the shard, and whether the cluster can lose a node. */
interface ClusterMap {
  meta_leader: number | null;
  nodes: { node: number; url: string; votes: boolean }[];
  shards: { owner: number | null; replicas: { lag?: number }[]; missing_voters?: number; moving_to?: number[] }[];
}

function hasThreeNodes({ system }: Context): boolean {
  return system.cluster.nodes.length === 3;
}

/** Brings a stopped node back, and returns the owner once all three nodes vote. */
async function healthyOwner(system: System): Promise<{ id: number; node: Node }> {
  await system.cluster.start();
  return system.until(async () => {
    const map = await system.admin<ClusterMap>("GET", "/v1/cluster");
    const { owner, replicas, missing_voters, moving_to } = map.shards[0]!;
    const isSteady = !missing_voters && !moving_to && replicas.every(({ lag }) => lag === 0) && map.nodes.every(({ votes }) => votes);
    assert(owner !== null && isSteady, `the cluster does not recover: ${JSON.stringify(map)}`);
    const { url } = map.nodes.find(({ node }) => node === owner)!;
    return { id: owner, node: system.cluster.nodes.find((node) => node.url === url)! };
  });
}

/** Waits until every running node knows another owner, and meta has a leader. */
async function untilReplaced(system: System, former: number): Promise<void> {
  await system.until(async () => {
    for (const _ of system.cluster.running) {
      const map = await system.admin<ClusterMap>("GET", "/v1/cluster");
      assert(map.meta_leader !== null && (map.shards[0]!.owner ?? former) !== former, `the owner is not replaced: ${JSON.stringify(map)}`);
    }
  });
}

function publishIfAble(context: Context, user: User): void {
  if (canWrite(context, user)) publish(context, user);
}

export const NODE_OPERATIONS: Record<string, Operation> = {
  /** Kills all nodes at once, and starts them again. */
  restart: operation({
    weight: 1,
    args: [],
    async run({ system }) {
      await system.cluster.kill();
      await system.cluster.start();
    },
  }),

  /** The owner is killed, or hands over and exits, while the user publishes. It stays down. */
  stopOwner: operation({
    weight: 6,
    args: [["SIGKILL", "SIGTERM"], USERS],
    when: hasThreeNodes,
    async run(context, signal, user) {
      const { id, node } = await healthyOwner(context.system);
      publishIfAble(context, user);
      await node.stop(signal);
      await untilReplaced(context.system, id);
    },
  }),

  /** A drain moves the room while the user publishes. The former owner keeps its clients. */
  move: operation({
    weight: 4,
    args: [USERS],
    when: hasThreeNodes,
    async run(context, user) {
      const { system } = context;
      const { id } = await healthyOwner(system);
      publishIfAble(context, user);
      await system.admin("POST", `/v1/nodes/${id}/drain?force=true`);
      await untilReplaced(system, id);
      await system.admin("POST", `/v1/nodes/${id}/undrain`);
      await healthyOwner(system);
    },
  }),

  startNode: operation({
    weight: 4,
    args: [],
    when: ({ system }) => system.cluster.running.length < system.cluster.nodes.length,
    run: ({ system }) => system.cluster.start(),
  }),
};
