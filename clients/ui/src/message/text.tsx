/** A message's text, with its formatting, links and mentions. */
import type { Mentions } from "@roomkeeper/client";
import { createElement, memo, type ReactNode, useMemo } from "react";

import { PlaceLink } from "../parts.js";
import { usePeople } from "../people.js";
import { addressOf, placeOf } from "../place.js";
import { type Markup, parse } from "./markdown.js";
import { EVERYBODY, splitAtMentions } from "./mentions.js";

/** Their bullets and bars follow their own text. The styles give each line its direction. */
const INDENTED = ["blockquote", "ol", "ul"];

interface TextProps {
  text: string;
  mentions: Mentions | undefined;
  tabIndex: number;
}

function Link({ href, tabIndex, children }: { href: string; tabIndex: number; children?: ReactNode }) {
  const page = addressOf({});
  const place = href.startsWith(`${page}#`) ? placeOf(href.slice(page.length)) : {};
  if (place.room) {
    return (
      <PlaceLink to={place} dir="auto" tabIndex={tabIndex}>
        {children}
      </PlaceLink>
    );
  }
  return (
    <a href={href} title={href} dir="auto" target="_blank" rel="noreferrer" tabIndex={tabIndex}>
      {children}
    </a>
  );
}

/** An element with `dir` has no say in the direction of the text around it. */
const markMention = (part: string, index: number): ReactNode =>
  index % 2 ? <mark key={index} dir="auto">{`@${part}`}</mark> : <span key={index}>{part}</span>;

export const Text = memo(function Text({ text, mentions, tabIndex }: TextProps) {
  const { users = [], all = false } = mentions ?? {};
  const personOf = usePeople(users);
  const names = [...users, ...users.map((id) => personOf(id).name), ...(all ? [EVERYBODY.name] : [])];

  function render(node: Markup | string, key: number): ReactNode {
    if (typeof node === "string") return splitAtMentions(node, names).map(markMention);
    const { tag, href, marker, children } = node;
    if (tag === "code" || tag === "pre") return createElement(tag, { key, dir: "ltr" }, children.join(""));
    // A browser would number the items itself, and show the plus of `+ 49` as a bullet.
    if (marker && /^[\d+]/.test(marker)) {
      return (
        <li key={key}>
          <span>{`${marker} `}</span>
          <div>{children.map(render)}</div>
        </li>
      );
    }
    if (href) return createElement(Link, { key, href, tabIndex }, children.map(render));
    return createElement(tag, { key, dir: INDENTED.includes(tag) ? "auto" : undefined }, children.map(render));
  }
  return useMemo(() => parse(text), [text]).map(render);
});
