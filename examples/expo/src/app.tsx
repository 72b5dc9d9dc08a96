import type { Client } from "@roomkeeper/client/native";
import { RoomkeeperProvider, useConnection } from "@roomkeeper/react";
import { type ReactNode, useState } from "react";
import { KeyboardAvoidingView, StyleSheet, Text } from "react-native";
import { SafeAreaProvider, SafeAreaView } from "react-native-safe-area-context";

import { Conversation } from "./conversation";
import { Inbox } from "./inbox";

export function App({ client }: { client: Client }): ReactNode {
  const [room, setRoom] = useState<string>();
  return (
    <RoomkeeperProvider client={client}>
      <SafeAreaProvider>
        <SafeAreaView style={styles.screen}>
          <KeyboardAvoidingView behavior="padding" style={styles.screen}>
            <OfflineNotice />
            {room === undefined ? <Inbox onOpen={setRoom} /> : <Conversation room={room} onClose={() => setRoom(undefined)} />}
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
