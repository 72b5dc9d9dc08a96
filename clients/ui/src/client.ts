/** The chat's client, from mounting to signing out. */
import { type Client, type ClientOptions, createClient } from "@roomkeeper/client";
import { useEffect, useState } from "react";

import { Device } from "./device.js";
import { useLatest } from "./latest.js";
import type { ChatOptions } from "./types.js";

const mounted = new Set<{ user: string; client: Client; device: Device }>();

/** Starts at the node that answered last, so that a reload does not wait for a frozen node again. */
function openClient(addresses: string | undefined, identity: ClientOptions, device: Device): Client {
  if (addresses === undefined) return createClient(identity);
  const urls = addresses.split(",");
  const last = device.read("nodes").get(addresses);
  const isLast = (url: string) => new URL(url).href.replace(/\/$/, "") === last;
  const client = createClient({ ...identity, url: [...urls.filter(isLast), ...urls.filter((url) => !isLast(url))] });
  client.connection.subscribe(() => {
    const { status, url } = client.connection.getSnapshot();
    if (status === "online") device.write("nodes", [[addresses, url]]);
  });
  return client;
}

/** `null` on a server, and in the first render, which therefore matches the server's. */
export function useChatClient({ user, url, token, client: given }: ChatOptions, device: Device): Client | null {
  const [client, setClient] = useState<Client | null>(null);
  const latestToken = useLatest(token);
  const hasToken = token !== undefined;
  const addresses = url?.toString();
  useEffect(() => {
    if (given === null) return;
    device.migrate();
    const identity = hasToken ? { profile: user, token: () => latestToken.current!() } : { user };
    const session = { user, device, client: given ?? openClient(addresses, identity, device) };
    mounted.add(session);
    setClient(session.client);
    return () => {
      mounted.delete(session);
      setClient(null);
      if (!given) session.client.close().catch(console.error);
    };
  }, [given, user, addresses, hasToken, latestToken, device]);
  return client;
}

/** Deletes a user's messages, unsent messages, drafts and names from this device, and ends their chats. Call it at sign-out. */
export async function wipeChat(user: string): Promise<void> {
  const sessions = [...mounted].filter((session) => session.user === user);
  if (sessions.length === 0) sessions.push({ user, device: new Device(user), client: createClient({ user, connect: false }) });
  for (const { device } of sessions) device.wipe();
  for (const client of new Set(sessions.map(({ client }) => client))) await client.wipe();
}
