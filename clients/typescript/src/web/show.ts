/** Gives a picture or a player a file. A new `src` loads the file again, so the link is replaced only when the element lacks bytes. */

import type { FileSource } from "../platform/files.js";
import { RoomkeeperError } from "../types/errors.js";
import type { FileElement, ShowOptions } from "../types/files.js";

/** The pauses after failures in a row. The first is usually an expired link. After the last, only a new connection starts another try. */
const RETRY_MS = [0, 2_000, 10_000, 60_000];
/** Chromium repeats a refused request for half a minute before it reports an error, so a player cannot wait for that. */
const NEEDS_BYTES = ["waiting", "seeking", "stalled"];

export function show(target: FileElement, source: FileSource, { onError }: ShowOptions = {}): () => void {
  const element = target as HTMLImageElement | HTMLMediaElement;
  const player = "play" in element ? element : undefined;
  const listening = new AbortController();
  const { signal } = listening;
  /** Missing until the first link, and after a failure. */
  let shown: string | undefined;
  let objectUrl = "";
  let isAsking = false;
  /** What the user wants. Chromium pauses a player that fails. */
  let isPlaying = false;
  let failures = 0;
  let failedAt = 0;
  let reported: RoomkeeperError | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;

  const report = (error?: RoomkeeperError): void => {
    if (error?.code === reported?.code) return;
    reported = error;
    onError?.(error);
  };
  const fail = (error: RoomkeeperError): void => {
    const position = player?.currentTime ?? 0;
    if (Math.abs(position - failedAt) > 1) failures = 0;
    failedAt = position;
    shown = undefined;
    source.forget();
    clearTimeout(timer);
    if (failures < RETRY_MS.length) timer = setTimeout(renew, RETRY_MS[failures]);
    if (failures++ > 0) report(error);
  };
  const renew = async (): Promise<void> => {
    if (isAsking) return;
    isAsking = true;
    clearTimeout(timer);
    const found = await source.find(signal).catch((error: RoomkeeperError) => error);
    isAsking = false;
    if (signal.aborted || found === shown) return;
    if (found instanceof Error) return fail(found);
    URL.revokeObjectURL(objectUrl);
    if (found instanceof Blob) objectUrl = URL.createObjectURL(found);
    const url = typeof found === "string" ? found : objectUrl;
    shown = url;
    if (player?.src) continueAt(player, url, player.error ? !isPlaying : player.paused);
    else element.src = url;
  };

  player?.addEventListener("play", () => (isPlaying = true), { signal });
  player?.addEventListener("pause", () => (isPlaying &&= player.error !== null), { signal });
  for (const event of NEEDS_BYTES) player?.addEventListener(event, renew, { signal });
  element.addEventListener(player ? "loadedmetadata" : "load", () => report(), { signal });
  element.addEventListener("error", () => fail(new RoomkeeperError("unavailable", "cannot load or decode the file", true)), {
    signal,
  });
  const unsubscribe = source.onReconnect(() => {
    // A player may be waiting for the node that the connection has left.
    const isStuck = shown === undefined || (player && !player.paused && player.readyState < player.HAVE_FUTURE_DATA);
    if (isStuck) void renew();
  });
  void renew();
  return () => {
    if (signal.aborted) return;
    listening.abort();
    unsubscribe();
    clearTimeout(timer);
    element.removeAttribute("src");
    URL.revokeObjectURL(objectUrl);
    if (!player) return;
    player.load();
    player.currentTime = 0;
  };
}

function continueAt(player: HTMLMediaElement, url: string, isPaused: boolean): void {
  const { currentTime, playbackRate } = player;
  Object.assign(player, { src: url, currentTime, playbackRate });
  if (isPaused) {
    // Cancels `autoplay`.
    if (currentTime > 0) player.pause();
    return;
  }
  player.play().catch(() => {
    // A failed load is an `error` event too, and a pause is no failure.
  });
}
