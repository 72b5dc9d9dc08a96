/** A room on a user's screen. It makes the SDK's calls that the team chat's page makes for one. */
import type { Room, RoomkeeperError, RoomWindow } from "@roomkeeper/client";
import { chatLine } from "./backend.js";

const PAGE = 100;
const RETRY_MS = 1_000;

export class Screen {
  readonly #room: Room;
  readonly #window: RoomWindow;
  readonly #unsubscribes: readonly (() => void)[];
  /** The state of the room for which its members were last listed. */
  #listedFor = "";
  #isClosed = false;

  /** `onShown` gets the offset of the newest message whenever the window changes. */
  constructor(room: Room, onShown: (offset: number) => void) {
    this.#room = room;
    this.#window = room.window({ unread: true, page: PAGE });
    this.#unsubscribes = [
      room.subscribe(() => this.#showMembers()),
      room.onSignal(() => {}),
      // React also renders after the SDK's call has returned.
      this.#window.subscribe(() => queueMicrotask(() => this.#showWindow(onShown))),
    ];
  }

  /** Whether it is up to date, as far as the SDK knows. */
  get isLive(): boolean {
    const { status, hasNewer } = this.#window.getSnapshot();
    return status === "live" && !hasNewer;
  }

  signalTyping(): void {
    this.#room.signal("typing", { reply: false }).catch(expectTemporary);
  }

  /** Returns the message's id. */
  send(): string {
    return this.#room.send(chatLine());
  }

  /** Undefined unless the window shows this message as stored. */
  offsetOf(id: string): number | undefined {
    return this.#window.getSnapshot().messages.findLast((message) => message.id === id)?.offset;
  }

  close(): void {
    this.#isClosed = true;
    for (const unsubscribe of this.#unsubscribes) unsubscribe();
  }

  #showWindow(onShown: (offset: number) => void): void {
    const { status, messages, unread, read, hasNewer, loadingNewer } = this.#window.getSnapshot();
    const newest = messages.findLast((message) => message.offset !== undefined)?.offset ?? 0;
    onShown(newest);
    if (status !== "live") return;
    if (unread > 0 && newest > read) this.#room.markReadUpTo(newest);
    if (hasNewer && !loadingNewer) this.#window.loadNewer().catch(expectTemporary);
  }

  /** Like the hook `useGrants`: lists the members whenever the room becomes live, or its grants change. */
  #showMembers(): void {
    const { status, accessChanges } = this.#room.getSnapshot();
    const state = `${status} ${accessChanges?.at(-1)?.offset}`;
    if (state === this.#listedFor) return;
    this.#listedFor = state;
    const list = (): void => {
      if (this.#isClosed || state !== this.#listedFor) return;
      this.#room.grants({ limit: PAGE }).catch((error: RoomkeeperError) => {
        expectTemporary(error);
        if (error.retry) setTimeout(list, error.retryAfterMs ?? RETRY_MS);
      });
    };
    if (status === "live") list();
  }
}

/** A fault or a closed app may fail a call. Any other error ends the run. */
export function expectTemporary(error: RoomkeeperError): void {
  if (!error.retry && error.code !== "client_closed") throw error;
}
