/** What `ChatProvider` gives to the components. */
import { createContext, useContext } from "react";

import type { ChatClient } from "./client.js";
import type { Device } from "./device.js";
import type { Formats } from "./formats.js";
import type { Directory } from "./people.js";
import type { AllTexts } from "./texts.js";
import type { ChatOptions, Place } from "./types.js";

export interface ChatState extends Omit<ChatClient, "client"> {
  options: ChatOptions;
  user: string;
  hasBubbles: boolean;
  texts: AllTexts;
  formats: Formats;
  device: Device;
  directory: Directory;
  /** A new object after each navigation, even to the same place. */
  place: Place;
  goTo: (place: Place) => void;
}

export const ChatContext = createContext<ChatState | undefined>(undefined);

export function useChat(): ChatState {
  const chat = useContext(ChatContext);
  if (!chat) throw new Error("this component is a part of @roomkeeper/ui: put <ChatProvider user={…}> above it");
  return chat;
}
