/** The message that a reply answers. A quote stores only its id, so it follows edits, and a deleted text is gone from its quotes too. */
import type { WindowItem } from "@roomkeeper/client";
import { useConnection, useWindow } from "@roomkeeper/react";

import { useChat } from "../context.js";
import { usePeople } from "../people.js";
import { previewOf } from "../preview.js";
import { originOf } from "./content.js";

/** The id of a quoted message, and that message if the conversation's window has it. */
export interface Quoted {
  id: string;
  original: WindowItem | undefined;
}

/** Every quote's name and text come from here. It always has two lines, so that the list does not jump when the original arrives. */
function Excerpt({ original, isLoading = false }: { original: WindowItem | undefined; isLoading?: boolean }) {
  const { user, texts } = useChat();
  const from = originOf(original)?.from;
  const personOf = usePeople(from ? [from] : []);
  function describe(): string {
    if (!original) return isLoading ? texts.loading : texts.originalMissing;
    if (original.kind === "gap") return from ? texts.messageDeleted : texts.messageUnreadable;
    return previewOf(original) || "…";
  }
  return (
    <span className="rk-excerpt">
      <b dir="auto">{!from ? texts.reply : from === user ? texts.you : personOf(from).name}</b> <span dir="auto">{describe()}</span>
    </span>
  );
}

function DistantExcerpt({ room, id }: { room: string; id: string }) {
  const { items, status } = useWindow(room, { around: id, page: 1 });
  const isOnline = useConnection().status === "online";
  return <Excerpt original={items.find((item) => item.id === id)} isLoading={isOnline && status !== "live" && status !== "failed"} />;
}

export function Quote({ room, id, original }: Quoted & { room: string }) {
  return original ? <Excerpt original={original} /> : <DistantExcerpt room={room} id={id} />;
}
