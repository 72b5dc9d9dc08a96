import { type ReactNode, useState } from "react";
import { Pressable, StyleSheet, Text, TextInput, View } from "react-native";

export const BLUE = "#1d4ed8";
export const GREY = "#57606a";

export function Action({ label, onPress }: { label: string; onPress: () => void }): ReactNode {
  return (
    <Pressable role="button" aria-label={label} onPress={onPress} style={styles.action}>
      <Text style={styles.label}>{label}</Text>
    </Pressable>
  );
}

export function Header({ title, children }: { title: string; children?: ReactNode }): ReactNode {
  return (
    <View style={styles.bar}>
      {children}
      <Text role="heading" numberOfLines={1} style={styles.title}>
        {title}
      </Text>
    </View>
  );
}

interface FormProps {
  readonly placeholder: string;
  readonly action: string;
  /** If it throws, the form keeps the text and shows the error. */
  readonly onSubmit: (text: string) => unknown;
  readonly onPhoto?: () => Promise<void>;
}

export function Form({ placeholder, action, onSubmit, onPhoto }: FormProps): ReactNode {
  const [text, setText] = useState("");
  const [error, setError] = useState<Error>();

  function attempt(task: () => Promise<void>): void {
    setError(undefined);
    task().catch(setError);
  }

  async function submit(): Promise<void> {
    if (text.trim() === "") return;
    await onSubmit(text.trim());
    setText("");
  }

  return (
    <View>
      {error && (
        <Text role="alert" style={styles.error}>
          {error.message}
        </Text>
      )}
      <View style={styles.bar}>
        {onPhoto && <Action label="Photo" onPress={() => attempt(onPhoto)} />}
        <TextInput
          aria-label={placeholder}
          placeholder={placeholder}
          placeholderTextColor={GREY}
          value={text}
          onChangeText={setText}
          onSubmitEditing={() => attempt(submit)}
          style={styles.input}
        />
        <Action label={action} onPress={() => attempt(submit)} />
      </View>
    </View>
  );
}

const styles = StyleSheet.create({
  bar: { flexDirection: "row", alignItems: "center", minHeight: 56, paddingHorizontal: 8, backgroundColor: "#f6f8fa" },
  title: { flex: 1, paddingHorizontal: 8, fontSize: 20, fontWeight: "600" },
  action: { justifyContent: "center", minHeight: 44, paddingHorizontal: 8 },
  label: { color: BLUE, fontSize: 16, fontWeight: "600" },
  input: { flex: 1, minWidth: 0, height: 40, paddingHorizontal: 14, borderRadius: 20, fontSize: 16, backgroundColor: "white" },
  error: { padding: 8, color: "#b91c1c" },
});
