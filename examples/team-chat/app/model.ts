/** Names and messages that the app, the backend and the page share. */
import type { CallResult, Delta } from "roomkeeper:app";

export const TEXT_MAX = 4000;
export const REACTIONS: readonly string[] = ["👍", "❤️", "🚀", "🎉", "👀"];

/** Names of users and channels. They contain no dot, which separates the parts of a room's name. */
export const NAME = /^[a-z0-9][a-z0-9-]{0,29}$/;

export const BOT = "bot";

/** Matches `@name`, except in an email address or a path. */
export const MENTION = /(?<![\w./-])@([\w-]+)/g;

export const mentions = (text: string, user: string): boolean =>
  [...text.matchAll(MENTION)].some(([, name]) => name?.toLowerCase() === user);

/** The backend's user. No person can have this name. */
export const BACKEND = "team.backend";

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
}

/** Describes a room as `user` sees it. Undefined for the rooms of other applications. */
export function conversationOf(room: string, user: string): Conversation | undefined {
  const [, kind, first = "", second = ""] = /^team:(\w+)\.([^.]+)\.?(.*)$/.exec(room) ?? [];
  if (kind === "direct") return { room, kind, title: first === user ? second : first };
  return kind === "public" || kind === "private" ? { room, kind, title: first } : undefined;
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
