/** The chat for pages without React. The build bundles this module with React and the client. */
import { createElement, type FunctionComponent, type ReactNode } from "react";
import { createRoot } from "react-dom/client";

import { Chat } from "./chat.js";
import { Conversation } from "./conversation/conversation.js";
import { ChatProvider } from "./provider.js";
import type { ChatOptions, ChatProps, Styled } from "./types.js";

export { createClient, RoomkeeperError } from "@roomkeeper/client";
export { wipeChat } from "./client.js";
export { createElement };

export interface MountedChat<Options = ChatProps> {
  /** Changes these options, and calls callbacks such as `roomActions` again. */
  update: (changes?: Partial<Options>) => void;
  unmount: () => void;
}

export interface ConversationOptions extends ChatOptions, Styled {
  room: string;
}

function mount<Options extends object>(
  component: FunctionComponent<Options>,
  element: Element | null,
  options: Options,
): MountedChat<Options> {
  if (!(element instanceof Element)) throw new TypeError('element: expected an element, such as document.querySelector("#chat")');
  const root = createRoot(element);
  let current = options;
  function update(changes: Partial<Options> = {}): void {
    current = { ...current, ...changes };
    root.render(createElement(component, current));
  }
  update();
  return { update, unmount: () => root.unmount() };
}

/** Replaces the element's content with a whole chat. */
export function mountChat(element: Element | null, options: ChatProps): MountedChat {
  return mount(Chat, element, options);
}

function SingleConversation({ room, className, style, ...options }: ConversationOptions): ReactNode {
  return createElement(ChatProvider, options, createElement(Conversation, { room, className, style }));
}

/** Replaces the element's content with one conversation, without an inbox. */
export function mountConversation(element: Element | null, options: ConversationOptions): MountedChat<ConversationOptions> {
  if (typeof options.room !== "string") throw new TypeError("room: expected the room's name, as a string");
  return mount(SingleConversation, element, options);
}
