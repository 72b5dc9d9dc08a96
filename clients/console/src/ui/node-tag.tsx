import type { CSSProperties, ReactNode } from "react";
import "./node-tag.css";

/** The colours of the first nodes, on a light and on a dark page. None is red, which stands for what is wrong. */
const COLORS = [
  "#2f6fd6, #6fa5ff",
  "#d97a08, #f5a742",
  "#12946c, #3fcf9f",
  "#b04ac4, #d98bea",
  "#1593ab, #4cc9e0",
  "#8a8d1a, #c9cc4a",
  "#3b2a8f, #7358e0",
  "#f08fc0, #ffcfe8",
  "#6f4420, #a06a3a",
  "#7fd05a, #2f8a2a",
  "#56616e, #8b95a1",
  "#ecc92f, #fff2a8",
];
const GOLDEN_RATIO = 0.618034;

/** A node's colour, the same everywhere. Later nodes get hues between those before them, in three shades. */
export function nodeColor(node: number): string {
  const hue = (60 + 280 * ((node * GOLDEN_RATIO) % 1)).toFixed(1);
  const lightness = 45 + 14 * (node % 3);
  return `light-dark(${COLORS[node - 1] ?? `oklch(${lightness}% 0.12 ${hue}), oklch(${lightness + 12}% 0.12 ${hue})`})`;
}

/** Sets `--node` to a node's colour. */
export function nodeStyle(node: number): CSSProperties {
  return { "--node": nodeColor(node) } as CSSProperties;
}

/** A node's number with its colour. */
export function NodeTag({ node }: { readonly node: number }): ReactNode {
  return (
    <span className="node-tag" style={nodeStyle(node)}>
      n{node}
    </span>
  );
}
