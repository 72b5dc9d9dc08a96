/** The lines between a group's messages that say who has joined or left. */
import type { WindowItem } from "@roomkeeper/client";
import { type MembershipChange, membershipChanges, wasErased } from "@roomkeeper/client/messenger";
import { useHiddenUsers, useMessages } from "@roomkeeper/react";

import { useChat } from "../context.js";
import { offsetOf } from "../message/author.js";
import { usePeople } from "../people.js";

const NAMED_MAX = 3;
/** These lines share a row of the list with a message, so their number needs a bound. */
const LINES_MAX = 20;

interface ChangeProps {
  room: string;
  run: readonly MembershipChange[];
  /** Whether the run may begin before the items that are loaded. */
  isCut: boolean;
}

function Change({ room, run, isCut }: ChangeProps) {
  const { texts, formats } = useChat();
  const { accessChanges = [] } = useMessages(room);
  const named = run.slice(0, NAMED_MAX);
  const personOf = usePeople(named.map(({ user }) => user));
  const nameOf = (change: MembershipChange) => (wasErased(accessChanges, change) ? texts.deletedAccount : personOf(change.user).name);
  // The isolates keep a name from setting the direction of the sentence.
  const isolatedNames = named.map((change) => `\u2068${nameOf(change)}\u2069`);
  const names =
    isCut && run.length > named.length
      ? formats.namesInSentence([...isolatedNames, texts.others], named.length + 1)
      : formats.namesInSentence(isolatedNames, run.length);
  return <p className="rk-change">{run[0]!.kind === "joined" ? texts.joined(names, run.length) : texts.left(names, run.length)}</p>;
}

interface ChangesProps {
  room: string;
  /** The neighbouring rows. One is missing at an end of the conversation. */
  after: WindowItem | undefined;
  before: WindowItem | undefined;
}

export function MembershipLines({ room, after, before }: ChangesProps) {
  const { accessChanges = [], messages, hasOlder } = useMessages(room);
  const hidden = useHiddenUsers(room);
  const runs: MembershipChange[][] = [];
  for (const change of membershipChanges(accessChanges, hidden)) {
    if ((after && change.offset < offsetOf(after)) || (before && change.offset > offsetOf(before))) continue;
    const run = runs.at(-1);
    if (run?.[0]?.kind === change.kind) run.push(change);
    else runs.push([change]);
  }
  const oldestLoaded = Math.min(accessChanges[0]?.offset ?? Infinity, messages[0]?.offset ?? Infinity);
  const cut = hasOlder && (!after || offsetOf(after) + 1 < oldestLoaded) ? runs[0] : undefined;
  return runs.slice(-LINES_MAX).map((run) => <Change key={run[0]!.offset} room={room} run={run} isCut={run === cut} />);
}
