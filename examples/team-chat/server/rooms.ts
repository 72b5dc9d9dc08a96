/** Who may create and enter which rooms. Only the backend creates rooms, and it derives their names from the signed-in user. */
import { randomBytes } from "node:crypto";

import { conversationOf, directRoom, NAME, privateRoom, publicRoom, TOPIC_MAX } from "../app/model.ts";
import { type Cluster, HttpError, MEMBER } from "./cluster.ts";

interface NewRoom {
  members: { user: string; actions: string[] }[];
  meta?: { title: string; topic: string };
  receipts?: boolean;
}

export const member = (user: string, actions: string[] = MEMBER) => ({ user, actions });

/** Admits `user` to the conversation that the request names, and creates it if necessary. Returns the room's name. */
export function openRoom(cluster: Cluster, users: string[], user: string, request: URLSearchParams): Promise<string> {
  const name = request.get("name") ?? "";
  const topic = request.get("topic") ?? "";
  if (!NAME.test(name)) throw new HttpError(400, "A name needs 1 to 30 of a-z, 0-9 and hyphens, and cannot start with a hyphen.");
  if (topic.length > TOPIC_MAX) throw new HttpError(400, `A topic has at most ${TOPIC_MAX} characters.`);
  const meta = { title: name, topic };
  switch (request.get("kind")) {
    case "public":
      return admit(cluster, publicRoom(name), { meta, members: [member(user)] });
    case "private": {
      // Always a new room. From here on its manager invites and removes members, without the backend.
      const room = privateRoom(name, randomBytes(8).toString("hex"));
      return admit(cluster, room, { meta, members: [member(user, [...MEMBER, "manage"])] });
    }
    case "direct":
      if (name === user || !users.includes(name)) throw new HttpError(404, `The team has no other user named ${name}.`);
      return admit(cluster, directRoom(user, name), { receipts: true, members: [member(user), member(name)] });
    default:
      throw new HttpError(400, "kind must be public, private or direct.");
  }
}

/** Creates the room with its description and members in one step. An existing room only gains the members. */
export async function admit(cluster: Cluster, room: string, fields: NewRoom): Promise<string> {
  const { existed } = await cluster.request<{ existed?: true }>("PUT", `/v1/rooms/${room}`, { ...fields, if_missing: true });
  if (existed) for (const grant of fields.members) await cluster.request("POST", `/v1/rooms/${room}/grant`, grant);
  return room;
}

/** Turns on receipts in the direct rooms, which earlier versions of the chat created without them. */
export async function addReceipts(cluster: Cluster): Promise<void> {
  const rooms = await cluster.list<{ room: string }>("/v1/rooms", "rooms", { prefix: "team:direct." });
  for (const { room } of rooms) await cluster.request("POST", `/v1/rooms/${room}/describe`, { receipts: true });
}

/** The names of all public channels. */
export async function publicChannels(cluster: Cluster): Promise<string[]> {
  const rooms = await cluster.list<{ room: string }>("/v1/rooms", "rooms", { prefix: publicRoom("") });
  return rooms.flatMap(({ room }) => conversationOf(room, "")?.title ?? []);
}
