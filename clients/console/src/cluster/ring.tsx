import type { ReactNode } from "react";

import type { ClusterMap, ShardEntry, ShardMove } from "../api.js";
import { nodeStyle } from "../ui/node-tag.js";
import "./ring.css";

const SIZE = 240;
const OUTER = 116;
const INNER = 88;
/** The thin ring inside shows the nodes that keep copies. */
const COPIES = 82;
const COPIES_WIDTH = 4;
/** Space between shards, in radians, as long as there are few. */
const SPACE = 0.014;

interface RingProps {
  readonly map: ClusterMap;
  readonly chosen: number | undefined;
  readonly onChoose: (shard: number | undefined) => void;
  readonly children: ReactNode;
}

/** All shards in a circle, each in the colour of its owner; inside, thinner, the other nodes that have a copy. */
export function Ring({ map, chosen, onChoose, children }: RingProps): ReactNode {
  const count = map.shards.length;
  const space = count > 128 ? 0 : SPACE;
  const alive = new Set(map.nodes.filter((node) => node.alive).map((node) => node.node));
  const angles = (index: number): [number, number] => {
    const step = (2 * Math.PI) / count;
    return [index * step + space / 2, (index + 1) * step - space / 2];
  };
  return (
    <div className="ring">
      <svg
        viewBox={`${-SIZE / 2} ${-SIZE / 2} ${SIZE} ${SIZE}`}
        role="img"
        aria-label="Shards by their owners"
        onPointerLeave={() => onChoose(undefined)}
      >
        {map.shards.map((shard, index) => {
          const [from, to] = angles(index);
          const owner = shard.owner !== null && alive.has(shard.owner) ? shard.owner : undefined;
          const copies = shard.replicas.map((replica) => replica.node).filter((node) => node !== shard.owner);
          return (
            <g
              key={shard.shard}
              className="ring-shard"
              data-chosen={shard.shard === chosen || undefined}
              onPointerEnter={() => onChoose(shard.shard)}
            >
              <path
                d={arc(INNER, OUTER, from, to)}
                className="ring-owner"
                style={owner === undefined ? undefined : nodeStyle(owner)}
                data-owned={owner === undefined ? undefined : ""}
                data-moving={shard.moving_to ? "" : undefined}
              />
              {copies.map((node, place) => {
                const radius = COPIES - place * (COPIES_WIDTH + 1.5);
                return (
                  <path
                    key={node}
                    d={arc(radius - COPIES_WIDTH, radius, from, to)}
                    className="ring-copy"
                    style={nodeStyle(node)}
                    data-dead={alive.has(node) ? undefined : ""}
                  />
                );
              })}
            </g>
          );
        })}
      </svg>
      <div className="ring-middle">{children}</div>
    </div>
  );
}

/** A piece of a ring between two radii and two angles; 0 is at the top. */
function arc(inner: number, outer: number, from: number, to: number): string {
  const at = (radius: number, angle: number) =>
    `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
  const isLong = to - from > Math.PI ? 1 : 0;
  return [
    `M${at(outer, from)}A${outer} ${outer} 0 ${isLong} 1 ${at(outer, to)}`,
    `L${at(inner, to)}A${inner} ${inner} 0 ${isLong} 0 ${at(inner, from)}Z`,
  ].join("");
}

/** Where a shard is, and why it last moved. */
export function about(shard: ShardEntry, moves: readonly ShardMove[] = []): string {
  const replicas = shard.replicas.toSorted((a, b) => a.node - b.node);
  const copies = replicas.map(({ node, lag }) => `n${node}${lag ? ` (${lag} entries behind)` : ""}`);
  const place = `On ${new Intl.ListFormat("en").format(copies)}; epoch ${shard.epoch}`;
  const move = moves.find((move) => move.shard === shard.shard);
  return move ? `${place}. Moved from n${move.from} to n${move.to}, because ${move.reason}` : place;
}
