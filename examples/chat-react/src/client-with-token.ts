// Replaces client.ts when the cluster requires tokens. server.mjs signs them.
import { createClient, RoomkeeperError } from "@roomkeeper/client";

async function fetchSession(): Promise<{ user: string; token: string }> {
  const response = await fetch("/session");
  if (response.status === 401) throw RoomkeeperError.signedOut();
  if (!response.ok) throw new Error(`the backend answered ${response.status}`);
  return response.json();
}

export const { user } = await fetchSession();

export const client = createClient({
  url: "http://127.0.0.1:7700",
  token: async () => (await fetchSession()).token, // called again before a token expires
  profile: user, // keeps the stored messages of different users apart
});
