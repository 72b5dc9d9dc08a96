/** A message's text, with its formatting, links and mentions. */
import { createElement, memo, type ReactNode } from "react";

import { BOT, EVERYBODY, MENTION } from "../app/model.ts";
import { type Markup, parse } from "./markdown.ts";
import { PlaceLink, placeOf } from "./place.tsx";

interface TextProps {
  text: string;
  users: string[];
  tabIndex: number;
}

function Link({ href, tabIndex, children }: { href: string; tabIndex: number; children?: ReactNode }) {
  if (href.startsWith(`${location.origin}/`) && new URL(href).hash) {
    return (
      <PlaceLink to={placeOf(new URL(href).hash)} tabIndex={tabIndex}>
        {children}
      </PlaceLink>
    );
  }
  return (
    <a href={href} title={href} target="_blank" rel="noreferrer" tabIndex={tabIndex}>
      {children}
    </a>
  );
}

export const Text = memo(function Text({ text, users, tabIndex }: TextProps) {
  /** Splitting leaves the names at the odd positions. */
  function withMentions(part: string, index: number): ReactNode {
    if (index % 2 === 0) return part;
    return [BOT, EVERYBODY, ...users].includes(part.toLowerCase()) ? <mark key={index}>@{part}</mark> : `@${part}`;
  }

  function render(node: Markup | string, key: number): ReactNode {
    if (typeof node === "string") return node.split(MENTION).map(withMentions);
    const { tag, href, start, children } = node;
    if (tag === "code" || tag === "pre") return createElement(tag, { key }, children.join(""));
    return href
      ? createElement(Link, { key, href, tabIndex }, children.map(render))
      : createElement(tag, { key, start }, children.map(render));
  }
  return parse(text).map(render);
});
