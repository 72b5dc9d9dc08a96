import type { ReactNode } from "react";
import "./node-tag.css";

/** Nodes have one colour each, the same everywhere; beyond this number they share. */
const HUES = 6;

/** Which of the colours of `node-tag.css` a node has. */
export function hue(node: number): number {
  return (node - 1) % HUES;
}

/** A node's number with its colour. */
export function NodeTag({ node }: { readonly node: number }): ReactNode {
  return (
    <span className="node-tag" data-hue={hue(node)}>
      n{node}
    </span>
  );
}
