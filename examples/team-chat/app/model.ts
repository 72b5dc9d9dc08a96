/** Names and messages that the app, the backend and the page share. */
import type { CallResult, Delta } from "roomkeeper:app";

export const TEXT_MAX = 4000;
export const TITLE_MAX = 30;
export const TOPIC_MAX = 200;
export const REACTIONS: readonly string[] = ["👍", "❤️", "🚀", "🎉", "👀"];

/** Names of users and channels. They contain no dot, which separates the parts of a room's name. */
export const NAME = /^[a-z0-9][a-z0-9-]{0,29}$/;

export const BOT = "bot";
/** `@all` mentions every member. */
export const EVERYBODY = "all";

/** Matches `@name`, except in an email address or a path. */
export const MENTION = /(?<![\w./-])@([\w-]+)/g;

export const mentions = (text: string, user: string): boolean =>
  [...text.matchAll(MENTION)].some(([, name]) => name?.toLowerCase() === user);

/** The backend's user. No person can have this name. */
export const BACKEND = "team.backend";

export const PREFIX = "team:";
export const publicRoom = (channel: string): string => `team:public.${channel}`;
/** The id keeps the name from colliding with a private channel that the user must not know of. */
export const privateRoom = (channel: string, id: string): string => `team:private.${channel}.${id}`;
export const directRoom = (one: string, other: string): string => `team:direct.${[one, other].sort().join(".")}`;
export const GENERAL = publicRoom("general");

export interface Conversation {
  room: string;
  kind: "public" | "private" | "direct";
  /** The channel's name, or the other user's. */
  title: string;
  topic: string;
}

/** A manager can put any JSON into a room's `meta`. */
const textOf = (value: unknown, lengthMax: number): string => (typeof value === "string" ? value.trim().slice(0, lengthMax) : "");

/** Describes a room as `user` sees it. Undefined for the rooms of other applications. */
export function conversationOf(room: string, user: string, meta: Record<string, unknown> = {}): Conversation | undefined {
  const [, kind, first = "", second = ""] = /^team:(\w+)\.([^.]+)\.?(.*)$/.exec(room) ?? [];
  if (kind === "direct") return { room, kind, title: first === user ? second : first, topic: "" };
  if (kind !== "public" && kind !== "private") return undefined;
  return { room, kind, title: textOf(meta["title"], TITLE_MAX) || first, topic: textOf(meta["topic"], TOPIC_MAX) };
}

/** The data of a room's messages. Clients cannot store others, because the app refuses them. */
export type Entry =
  | { type: "say"; text: string }
  | { type: "react"; emoji: string; isOn: boolean }
  | { type: "stop"; call: string }
  | Delta
  | (CallResult & { type: "answered" });

/** What the page needs before a user signs in. */
export interface Team {
  nodes: string[];
  users: string[];
  hasTokens: boolean;
}
