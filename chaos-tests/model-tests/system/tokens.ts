/** What an application's backend signs. */
import { jwt, sign } from "../../../clients/typescript/test/support/tokens.js";

export const API_KEY = "k".repeat(32);
/** The sender of the messages that Centrifuge's HTTP API publishes. */
export const API_SENDER = "~centrifuge:api";
/** The `sub` of a signed-out visitor. */
export const VISITOR = "";
/** Without `create`, so that reading a missing room does not create it. */
export const READER_ACTIONS = ["subscribe", "history"];
/** Users have `create`, so only the product keeps a recovery from creating a room. */
export const USER_ACTIONS = ["create", "delete", "publish", "subscribe", "history", "presence"];
export const ALL_ACTIONS = [...USER_ACTIONS, "manage"];

const DAY_S = 86_400;

export interface Credential {
  user: string;
  /** A room's name, or `*`. */
  rooms: string;
  actions: string[];
  /** Its `jti`. */
  id?: string;
  /** Its lifetime: a day by default, and negative if it has expired. */
  seconds?: number;
  role?: "admin";
}

/** It has the operator's name, but no role. */
export const BACKEND: Credential = { user: "operator", rooms: "*", actions: ALL_ACTIONS };

/** What the backend packages sign for a user. */
export function memberToken<Name extends string>(user: Name, rooms = "*"): Credential & { user: Name } {
  return { user, rooms, actions: ["member"] };
}

function now(): number {
  return Math.floor(Date.now() / 1000);
}

export function tokenOf({ user, rooms, actions, id, seconds = DAY_S, role }: Credential): string {
  return sign({ sub: user, iat: now(), jti: id, scopes: [{ rooms, actions }], cluster_role: role }, seconds);
}

/** Centrifugo's token for a connection. The nodes give it only the action `create`. */
export function connectionToken(user: string): string {
  return jwt({}, { sub: user, iat: now(), exp: now() + DAY_S });
}

/** Centrifugo's token for one channel. The nodes choose its actions. */
export function channelToken({ user, rooms, id, seconds = DAY_S }: Omit<Credential, "actions">): string {
  return jwt({}, { sub: user, channel: rooms, jti: id, iat: now(), exp: now() + seconds });
}
