import type { Client } from "@roomkeeper/client/native";
import { RoomkeeperProvider, useConnection } from "@roomkeeper/react";
import { type ReactNode, useEffect, useState } from "react";
import { KeyboardAvoidingView, StyleSheet, Text } from "react-native";
import { SafeAreaProvider, SafeAreaView } from "react-native-safe-area-context";

import { Conversation } from "./conversation";
import { Inbox } from "./inbox";

interface Place {
  room: string;
  /** The id of the message that a notification showed. */
  message?: string;
}

interface Props {
  client: Client;
  startPush?: (onOpen: (place: Place) => void) => Promise<void>;
}

export function App({ client, startPush }: Props): ReactNode {
  const [place, setPlace] = useState<Place>();
  useEffect(() => {
    startPush?.(setPlace).catch(console.warn);
  }, [startPush]);
  return (
    <RoomkeeperProvider client={client}>
      <SafeAreaProvider>
        <SafeAreaView style={styles.screen}>
          <KeyboardAvoidingView behavior="padding" style={styles.screen}>
            <OfflineNotice />
            {place ? (
              <Conversation key={place.message} {...place} onClose={() => setPlace(undefined)} />
            ) : (
              <Inbox onOpen={(room) => setPlace({ room })} />
            )}
          </KeyboardAvoidingView>
        </SafeAreaView>
      </SafeAreaProvider>
    </RoomkeeperProvider>
  );
}

function OfflineNotice(): ReactNode {
  const { status } = useConnection();
  return status !== "online" && <Text style={styles.notice}>Not connected. Messages will be sent later.</Text>;
}

const styles = StyleSheet.create({
  screen: { flex: 1, backgroundColor: "white" },
  notice: { padding: 8, textAlign: "center", backgroundColor: "#fef3c7" },
});
