/**
 * The consumers' sockets. A socket has one subscription per room, and a consumer's credit must not delay the room's other readers, so
 * consumers do not use the client's main socket. Consumers of different rooms share one.
 */

import type { ClientOptions } from "../types/options.js";
import type { Unsubscribe } from "../types/values.js";
import type { Push } from "../wire/protocol.js";
import { Connection, type Host } from "./connection.js";

/** A consumer, as its socket sees it. */
export interface Subscriber {
  /** The socket is connected, or its connection has ended. */
  changed: () => void;
  push: (push: Push) => void;
}

interface Socket {
  readonly connection: Connection;
  /** By room. */
  readonly subscribers: Map<string, Subscriber>;
}

export class SocketPool {
  readonly #sockets = new Set<Socket>();
  #stopFollowing: Unsubscribe | undefined;

  /** @param main the consumers' sockets are connected while this one is */
  constructor(
    private readonly options: ClientOptions,
    private readonly main: Connection,
    private readonly device: () => Promise<string>,
  ) {}

  /** Returns a socket on which the room is free. */
  add(room: string, subscriber: Subscriber): Connection {
    const socket = [...this.#sockets].find(({ subscribers }) => !subscribers.has(room)) ?? this.#open();
    socket.subscribers.set(room, subscriber);
    return socket.connection;
  }

  remove(room: string, subscriber: Subscriber): void {
    for (const socket of this.#sockets) {
      if (socket.subscribers.get(room) !== subscriber) continue;
      socket.subscribers.delete(room);
      if (socket.subscribers.size > 0) {
        void socket.connection.request("leave", { room }).catch(() => {
          // The server drops the subscription with the connection.
        });
      } else {
        this.#sockets.delete(socket);
        socket.connection.disconnect("closed");
        if (this.#sockets.size === 0) this.#stopFollowing?.();
      }
    }
  }

  #follow(): void {
    for (const { connection, subscribers } of this.#sockets) {
      if (this.main.isOnline) connection.connect(this.main.state.getSnapshot());
      else connection.disconnect();
      for (const subscriber of [...subscribers.values()]) subscriber.changed();
    }
  }

  #open(): Socket {
    const subscribers = new Map<string, Subscriber>();
    const ignore = () => {};
    const host: Host = {
      device: this.device,
      token: ignore,
      noToken: ignore,
      greeted: ignore,
      renewed: ignore,
      revoked: ignore,
      failed: ignore,
      online: ignore,
      offline: ignore,
      push: (push) => subscribers.get((push.messages ?? push.moved ?? push.deleted)?.room ?? "")?.push(push),
      beat: () => ({}),
    };
    const connection = new Connection(this.options, this.main.platform, host, this.main);
    connection.state.subscribe(() => {
      for (const subscriber of [...subscribers.values()]) subscriber.changed();
    });
    if (this.main.isOnline) connection.connect(this.main.state.getSnapshot());
    const socket = { connection, subscribers };
    if (this.#sockets.size === 0) this.#stopFollowing = this.main.state.subscribe(() => this.#follow());
    this.#sockets.add(socket);
    return socket;
  }
}
