import type { Message, MessageFile } from "@roomkeeper/client/native";
import { useImage, useUnsent, useWindow } from "@roomkeeper/react";
import { launchImageLibraryAsync } from "expo-image-picker";
import { type ReactNode, useEffect, useState } from "react";
import { AppState, FlatList, Image, StyleSheet, Text, View } from "react-native";

import { Action, Form, GREY, Header } from "./controls";

/** With `message`, it starts around that message instead of at the end. */
export function Conversation({ room, message, onClose }: { room: string; message?: string; onClose: () => void }): ReactNode {
  const { messages, unread, hasOlder, hasNewer, send, loadOlder, loadNewer, markRead } = useWindow(room, {
    parse: String,
    around: message,
  });
  const isActive = useIsActive();
  useEffect(() => {
    if (isActive && unread > 0) markRead();
  }, [isActive, unread, markRead]);

  async function sendPhoto(): Promise<void> {
    const { assets } = await launchImageLibraryAsync();
    // On the web, an asset has a `File`.
    if (assets) send("", { files: assets.map((asset) => asset.file ?? asset) });
  }

  return (
    <>
      <Header title={room}>
        <Action label="Back" onPress={onClose} />
      </Header>
      <FlatList
        inverted
        data={[...messages].reverse()}
        keyExtractor={({ id }) => id}
        renderItem={({ item }) => <Bubble room={room} message={item} />}
        onEndReached={() => hasOlder && loadOlder()}
        onStartReached={() => hasNewer && loadNewer()}
      />
      <Form placeholder="Message" action="Send" onSubmit={send} onPhoto={sendPhoto} />
    </>
  );
}

function Bubble({ room, message }: { room: string; message: Message<string> }): ReactNode {
  const { id, own, from, data, files, state } = message;
  const { discard } = useUnsent();
  const hasFailed = state === "refused" || state === "uncertain";
  return (
    <View style={[styles.bubble, own && styles.own]}>
      {!own && <Text style={styles.note}>{from}</Text>}
      {files?.map((file) => (
        <Attachment key={file.id} room={room} file={file} />
      ))}
      {data !== "" && <Text style={styles.text}>{data}</Text>}
      {state !== "stored" && <Text style={styles.note}>{hasFailed ? `Not sent: ${message.error?.message}` : "Sending…"}</Text>}
      {hasFailed && <Action label="Discard" onPress={() => discard(id)} />}
    </View>
  );
}

function Attachment({ room, file }: { room: string; file: MessageFile }): ReactNode {
  const { name, thumbnail, width = 1, height = 1 } = file;
  const { props } = useImage(room, thumbnail);
  if (thumbnail === undefined) return <Text style={styles.text}>{name}</Text>;
  return <Image {...props} accessible aria-label={name} style={[styles.photo, { aspectRatio: Math.max(width / height, 0.5) }]} />;
}

/** Messages also arrive while the app is in the background, where nobody reads them. */
function useIsActive(): boolean {
  const [state, setState] = useState(AppState.currentState);
  useEffect(() => {
    const subscription = AppState.addEventListener("change", setState);
    return () => subscription.remove();
  }, []);
  return state === "active";
}

const styles = StyleSheet.create({
  bubble: { alignSelf: "flex-start", gap: 4, maxWidth: "80%", margin: 6, padding: 10, borderRadius: 14, backgroundColor: "#eef0f3" },
  own: { alignSelf: "flex-end", backgroundColor: "#dbeafe" },
  text: { fontSize: 16 },
  note: { color: GREY, fontSize: 13 },
  photo: { width: 240, borderRadius: 8, backgroundColor: "#d0d7de" },
});
