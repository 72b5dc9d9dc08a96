/** The lines between a group's messages that say who has joined or left. */
import type { WindowItem } from "@roomkeeper/client";
import { type MembershipChange, membershipChanges } from "@roomkeeper/client/messenger";
import { useHiddenUsers, useMessages } from "@roomkeeper/react";

import { useChat } from "../context.js";
import { usePeople } from "../people.js";

const NAMED_MAX = 3;
/** These lines share a row of the list with a message, so their number needs a bound. */
const LINES_MAX = 20;

function Change({ run }: { run: readonly MembershipChange[] }) {
  const { texts, formats } = useChat();
  const named = run.slice(0, NAMED_MAX).map(({ user }) => user);
  const personOf = usePeople(named);
  // The isolates keep a name from setting the direction of the sentence.
  const isolatedNames = named.map((id) => `\u2068${personOf(id).name}\u2069`);
  const names = formats.names(isolatedNames, run.length);
  return <p className="rk-change">{run[0]!.kind === "joined" ? texts.joined(names, run.length) : texts.left(names, run.length)}</p>;
}

/** Unsent messages follow everything else. */
const offsetOf = (item: WindowItem): number => (item.kind === "gap" ? item.last : item.offset) || Number.POSITIVE_INFINITY;

interface ChangesProps {
  room: string;
  /** The neighbouring rows. One is missing at an end of the conversation. */
  after: WindowItem | undefined;
  before: WindowItem | undefined;
}

export function MembershipLines({ room, after, before }: ChangesProps) {
  const { accessChanges = [] } = useMessages(room);
  const hidden = useHiddenUsers(room);
  const runs: MembershipChange[][] = [];
  for (const change of membershipChanges(accessChanges, hidden)) {
    if ((after && change.offset < offsetOf(after)) || (before && change.offset > offsetOf(before))) continue;
    const run = runs.at(-1);
    if (run?.[0]?.kind === change.kind) run.push(change);
    else runs.push([change]);
  }
  return runs.slice(-LINES_MAX).map((run) => <Change key={run[0]!.offset} run={run} />);
}
