import { RoomkeeperProvider, useGrantedRooms } from "@roomkeeper/react";
import { type ReactNode, useEffect, useMemo, useState } from "react";

import { useChatClient } from "./client.js";
import { LeaveWarning } from "./composer/unsaved.js";
import { ChatContext } from "./context.js";
import { Device } from "./device.js";
import { formatsFor } from "./formats.js";
import { useLatest } from "./latest.js";
import { Directory } from "./people.js";
import { useNavigation } from "./place.js";
import { ENGLISH } from "./texts.js";
import { useToday } from "./today.js";
import type { ChatOptions } from "./types.js";

type ProviderProps = ChatOptions & { children?: ReactNode };

/** Connects the chat's parts, and the hooks of `@roomkeeper/react`, below it. It renders no element. */
export function ChatProvider(props: ProviderProps): ReactNode {
  if (typeof props.user !== "string" || !props.user) throw new TypeError("user: expected the signed-in user's id, as a string");
  if (props.token !== undefined && typeof props.token !== "function") throw new TypeError("token: expected a function that returns it");
  // No state passes from one user to the next.
  return <Session key={props.user} {...props} />;
}

function Session({ children, ...options }: ProviderProps) {
  const { user, locale } = options;
  const people = useLatest(options.people);
  const [device] = useState(() => new Device(user));
  const [directory] = useState(() => new Directory(device, (ids) => people.current?.(ids) ?? {}));
  const { client, ...account } = useChatClient(options, device);
  const formats = useMemo(() => formatsFor(locale), [locale]);
  const navigation = useNavigation(options);
  const hasBubbles = options.layout === "bubbles";
  useToday();
  const texts = { ...ENGLISH, ...options.texts };
  return (
    <RoomkeeperProvider client={client}>
      <ChatContext.Provider value={{ options, user, hasBubbles, texts, formats, device, directory, ...account, ...navigation }}>
        {children}
        {client && <LeaveWarning />}
        <ForgetLostRooms device={device} />
      </ChatContext.Provider>
    </RoomkeeperProvider>
  );
}

function ForgetLostRooms({ device }: { device: Device }) {
  const { status, rooms } = useGrantedRooms();
  // A stale inbox may lack rooms.
  const names = status === "live" ? rooms.map(({ name }) => name).join("\n") : undefined;
  useEffect(() => {
    if (names !== undefined) device.forgetLostRooms(new Set(names.split("\n")));
  }, [device, names]);
  return null;
}
