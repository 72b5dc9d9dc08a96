/** A message's text, with its links and mentions. Everything else stays text. */
import { find } from "linkifyjs";
import type { ReactNode } from "react";

import { BOT, MENTION } from "../app/model.ts";
import { PlaceLink, placeOf } from "./place.tsx";

interface TextProps {
  text: string;
  users: string[];
  tabIndex: number;
}

function Link({ href, tabIndex }: { href: string; tabIndex: number }) {
  if (href.startsWith(`${location.origin}/`) && new URL(href).hash) {
    return (
      <PlaceLink to={placeOf(new URL(href).hash)} tabIndex={tabIndex}>
        {href}
      </PlaceLink>
    );
  }
  return (
    <a href={href} target="_blank" rel="noreferrer" tabIndex={tabIndex}>
      {href}
    </a>
  );
}

export function Text({ text, users, tabIndex }: TextProps) {
  // Without a scheme, file names such as `setup.py` would become links.
  const links = find(text, "url")
    .filter(({ value }) => /^https?:\/\//i.test(value))
    .map(({ start, end, value }) => ({ start, end, node: <Link key={start} href={value} tabIndex={tabIndex} /> }));
  const mentions = [...text.matchAll(MENTION)]
    .filter(([, name = ""]) => [BOT, ...users].includes(name.toLowerCase()))
    .map(({ 0: mention, index }) => ({ start: index, end: index + mention.length, node: <mark key={index}>{mention}</mark> }));

  const nodes: ReactNode[] = [];
  let position = 0;
  for (const { start, end, node } of [...links, ...mentions].sort((one, other) => one.start - other.start)) {
    if (start < position) continue;
    nodes.push(text.slice(position, start), node);
    position = end;
  }
  return [...nodes, text.slice(position)];
}
