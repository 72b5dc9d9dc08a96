import type { RoomInfo } from "@roomkeeper/client/native";
import { useClient, useGrantedRooms } from "@roomkeeper/react";
import type { ReactNode } from "react";
import { FlatList, Pressable, StyleSheet, Text, View } from "react-native";

import { BLUE, Form, GREY, Header } from "./controls";

export function Inbox({ onOpen }: { onOpen: (room: string) => void }): ReactNode {
  const client = useClient()!;
  const { rooms, status } = useGrantedRooms();
  const newestFirst = [...rooms].sort((a, b) => (b.lastTime ?? 0) - (a.lastTime ?? 0));

  async function create(name: string): Promise<void> {
    await client.createRoom(name, { access: "granted" });
    onOpen(name);
  }

  return (
    <>
      <Header title="Inbox" />
      <FlatList
        data={newestFirst}
        keyExtractor={({ name }) => name}
        renderItem={({ item }) => <Line room={item} onPress={() => onOpen(item.name)} />}
        ListEmptyComponent={status === "live" ? <Text style={[styles.line, styles.preview]}>No conversations yet.</Text> : undefined}
      />
      <Form placeholder="New channel" action="Create" onSubmit={create} />
    </>
  );
}

function Line({ room, onPress }: { room: RoomInfo; onPress: () => void }): ReactNode {
  const { name, last, unread } = room;
  return (
    <Pressable role="button" onPress={onPress} style={styles.line}>
      <View style={styles.texts}>
        <Text style={styles.name}>{name}</Text>
        {last?.kind === "message" && (
          <Text numberOfLines={1} style={styles.preview}>
            {`${last.from}: ${last.data || "Photo"}`}
          </Text>
        )}
      </View>
      {unread > 0 && <Text style={styles.unread}>{unread}</Text>}
    </Pressable>
  );
}

const styles = StyleSheet.create({
  line: { flexDirection: "row", alignItems: "center", gap: 12, padding: 16 },
  texts: { flex: 1, gap: 2 },
  name: { fontSize: 17, fontWeight: "600" },
  preview: { color: GREY, fontSize: 15 },
  unread: { minWidth: 24, padding: 4, borderRadius: 12, overflow: "hidden", textAlign: "center", color: "white", backgroundColor: BLUE },
});
