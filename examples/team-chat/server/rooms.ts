/** Who may create and enter which rooms. Only the backend creates rooms, and it derives their names from the signed-in user. */
import { randomBytes } from "node:crypto";

import { conversationOf, directRoom, NAME, privateRoom, publicRoom } from "../app/model.ts";
import { type Cluster, HttpError, MEMBER } from "./cluster.ts";

/** Admits `user` to the conversation that the request names, and creates it if necessary. Returns the room's name. */
export function openRoom(cluster: Cluster, users: string[], user: string, request: URLSearchParams): Promise<string> {
  const name = request.get("name") ?? "";
  if (!NAME.test(name)) throw new HttpError(400, "A name needs 1 to 30 of a-z, 0-9 and hyphens, and cannot start with a hyphen.");
  switch (request.get("kind")) {
    case "public":
      return admit(cluster, publicRoom(name), [user], MEMBER);
    case "private":
      // Always a new room. From here on its manager invites and removes members, without the backend.
      return admit(cluster, privateRoom(name, randomBytes(8).toString("hex")), [user], [...MEMBER, "manage"]);
    case "direct":
      if (name === user || !users.includes(name)) throw new HttpError(404, `The team has no other user named ${name}.`);
      return admit(cluster, directRoom(user, name), [user, name], MEMBER);
    default:
      throw new HttpError(400, "kind must be public, private or direct.");
  }
}

/** Creates the room unless it exists, and grants the actions to the users. */
export async function admit(cluster: Cluster, room: string, users: string[], actions: string[]): Promise<string> {
  try {
    await cluster.request("PUT", `/v1/rooms/${room}`, { options: { access: "granted" } });
  } catch (error) {
    const exists = error instanceof HttpError && error.status === 409;
    if (!exists) throw error;
  }
  for (const user of users) await cluster.request("POST", `/v1/rooms/${room}/grant`, { user, actions });
  return room;
}

/** The names of all public channels. */
export async function publicChannels(cluster: Cluster): Promise<string[]> {
  const rooms = await cluster.list<{ room: string }>("/v1/rooms", "rooms", { prefix: publicRoom("") });
  return rooms.flatMap(({ room }) => conversationOf(room, "")?.title ?? []);
}
