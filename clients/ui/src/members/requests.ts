import { RoomkeeperError } from "@roomkeeper/client";
import { type BackendRequest, requestFrom } from "@roomkeeper/client/messenger";
import { useClient, useConnection } from "@roomkeeper/react";

import { reconnect } from "../client.js";
import { useChat } from "../context.js";

export type SendRequest = (request: BackendRequest) => Promise<string | undefined>;

/** Undefined without the option `askBackend`. The chat then offers nothing that needs it. */
export function useBackend(): SendRequest | undefined {
  const { options } = useChat();
  const client = useClient()!;
  const { askBackend } = options;
  const isOnline = useConnection().status === "online";
  if (!askBackend) return undefined;
  return async (request) => {
    try {
      return await requestFrom(client, askBackend, request);
    } catch (error) {
      // Another user has signed in. The chat's client learns that from its next token, and signs out.
      if (error instanceof RoomkeeperError && error.code === "unauthorized" && !options.client) reconnect(client);
      // `fetch` fails with a TypeError, whose text is not meant for users.
      if (!(error instanceof TypeError)) throw error;
      console.warn(error);
      throw new RoomkeeperError(isOnline ? "unavailable" : "client_offline", error.message, true);
    }
  };
}
