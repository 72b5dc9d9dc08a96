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

interface Known {
  readonly room: unknown;
  readonly id: string;
  readonly result: FileUrl;
  /** Of the players that had the previous URL. A new `src` resets a player. */
  readonly playbacks: Playback[];
}

interface Playback extends Pick<HTMLMediaElement, "currentTime" | "playbackRate" | "paused"> {
  readonly player: HTMLMediaElement;
}

/**
 * A URL of a file or a thumbnail. It is replaced before it expires, and after an unsent file was sent. Pictures and players then load the
 * file again, which `useFileSource` avoids.
 */
export function useFileUrl(name: string, id: string | undefined): FileUrl {
  const client = useClient();
  const room = client?.room(name);
  const [known, setKnown] = useState<Known>();
  useEffect(() => {
    if (!room || id === undefined) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOver = false;
    let shown: string | undefined;
    const show = (result: FileUrl, againMs: number) => {
      if (isOver) return;
      if (result.error || result.url !== shown) setKnown({ room, id, result, playbacks: playbacksOf(shown) });
      shown = result.url;
      clearTimeout(timer);
      timer = setTimeout(ask, againMs);
    };
    const ask = () =>
      room.fileUrl(id).then(
        (url) => show({ url }, RENEW_MS),
        (error: Error) => show({ error }, AFTER_ERROR_MS),
      );
    // A phone copies an unsent file, and deletes the copy as soon as the message is stored. A `blob:` URL outlasts both steps.
    const unsubscribe = client?.outbox.subscribe(() => {
      if (shown?.startsWith("file:")) void ask();
    });
    void ask();
    return () => {
      isOver = true;
      clearTimeout(timer);
      unsubscribe?.();
    };
  }, [client, room, id]);
  useEffect(() => {
    for (const playback of known?.playbacks.splice(0) ?? []) {
      if (playback.player.getAttribute("src") === known?.result.url) resume(playback);
    }
  }, [known]);
  return known && known.room === room && known.id === id ? known.result : NONE;
}

function playbacksOf(url: string | undefined): Playback[] {
  const players = Array.from(globalThis.document?.querySelectorAll<HTMLMediaElement>("audio, video") ?? []);
  return players
    .filter((player) => player.getAttribute("src") === url)
    .map((player) => ({ player, currentTime: player.currentTime, playbackRate: player.playbackRate, paused: player.paused }));
}

function resume({ player, paused, ...position }: Playback): void {
  Object.assign(player, position);
  if (paused) player.pause();
  else {
    player.play().catch(() => {
      // A failed load is an `error` event too, and a pause is no failure.
    });
  }
}
