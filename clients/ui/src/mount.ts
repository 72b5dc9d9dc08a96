/** The chat for pages without React. The build bundles this module with React and the client. */
import { createElement } from "react";
import { createRoot } from "react-dom/client";

import { Chat } from "./chat.js";
import type { ChatProps } from "./types.js";

export { createClient, RoomkeeperError } from "@roomkeeper/client";
export { wipeChat } from "./client.js";
export { createElement };

export interface MountedChat {
  /** Changes these options, and calls callbacks such as `roomActions` again. */
  update: (changes?: Partial<ChatProps>) => void;
  unmount: () => void;
}

/** Replaces the element's content with a whole chat. */
export function mountChat(element: Element | null, options: ChatProps): MountedChat {
  if (!(element instanceof Element)) throw new TypeError('mountChat: expected an element, such as document.querySelector("#chat")');
  const root = createRoot(element);
  let current = options;
  function update(changes: Partial<ChatProps> = {}): void {
    current = { ...current, ...changes };
    root.render(createElement(Chat, current));
  }
  update();
  return { update, unmount: () => root.unmount() };
}
