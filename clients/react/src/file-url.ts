import { useEffect, useState } from "react";

import { useClient } from "./provider.js";

/** Where a file can be read. It has neither field while the URL is on its way. */
export interface FileUrl {
  readonly url?: string;
  readonly error?: Error;
}

/** The client answers from its cache until a link is about to expire, so asking often costs no requests. */
const RENEW_MS = 10_000;
const AFTER_ERROR_MS = 60_000;
const NONE: FileUrl = {};

/** A URL of a file or a thumbnail, for `<img>`, `<video>` or `<a>`. It is replaced before it expires, and after an unsent file was sent. */
export function useFileUrl(name: string, id: string | undefined): FileUrl {
  const room = useClient()?.room(name);
  const [known, setKnown] = useState<{ readonly room: unknown; readonly id: string; readonly result: FileUrl }>();
  useEffect(() => {
    if (!room || id === undefined) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOver = false;
    let shown: string | undefined;
    const show = (result: FileUrl, againMs: number) => {
      if (isOver) return;
      if (result.error || result.url !== shown) setKnown({ room, id, result });
      shown = result.url;
      timer = setTimeout(ask, againMs);
    };
    const ask = () =>
      room.fileUrl(id).then(
        (url) => show({ url }, RENEW_MS),
        (error: Error) => show({ error }, AFTER_ERROR_MS),
      );
    void ask();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [room, id]);
  return known && known.room === room && known.id === id ? known.result : NONE;
}
