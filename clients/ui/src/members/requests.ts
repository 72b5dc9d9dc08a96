import { RoomkeeperError } from "@roomkeeper/client";
import { type BackendRequest, requestFrom } from "@roomkeeper/client/messenger";
import { useConnection } from "@roomkeeper/react";

import { useChat } from "../context.js";

export type SendRequest = (request: BackendRequest) => Promise<string | undefined>;

/** Undefined without the option `askBackend`. The chat then offers nothing that needs it. */
export function useBackend(): SendRequest | undefined {
  const { options, confirmUser } = useChat();
  const { askBackend } = options;
  const isOnline = useConnection().status === "online";
  if (!askBackend) return undefined;
  return async (request) => {
    try {
      // The backend acts for the user who is signed in now.
      await confirmUser();
      return await requestFrom(askBackend, request);
    } catch (error) {
      // `fetch` fails with a TypeError, whose text is not meant for users.
      if (!(error instanceof TypeError)) throw error;
      console.warn(error);
      throw new RoomkeeperError(isOnline ? "unavailable" : "client_offline", error.message, true);
    }
  };
}
