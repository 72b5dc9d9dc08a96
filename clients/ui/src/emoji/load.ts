/** The picker and its data are loaded at the first use, by `import` alone: the chat asks no other host, and needs no `connect-src`. */
import { type ComponentType, useState } from "react";

import { useChat } from "../context.js";
import { useAction } from "../errors.js";
import type { EmojiRows, PickerProps } from "./picker.js";

function loadRows(language: string): Promise<{ default: EmojiRows }> {
  if (language === "de") return import("./de.emoji.js");
  if (language === "es") return import("./es.emoji.js");
  if (language === "fr") return import("./fr.emoji.js");
  return import("./en.emoji.js");
}

interface LoadedPicker {
  Picker: ComponentType<PickerProps>;
  rows: EmojiRows;
}

/** `shown` is set while the picker is open. */
export function useEmojiPicker() {
  const { texts, formats } = useChat();
  const [shown, setShown] = useState<LoadedPicker>();
  const { error, run } = useAction();

  async function load(): Promise<void> {
    try {
      const [{ Picker }, { default: rows }] = await Promise.all([import("./picker.js"), loadRows(formats.language)]);
      setShown({ Picker, rows });
    } catch (cause) {
      throw new Error(texts.emojiUnavailable, { cause });
    }
  }

  return { shown, error, open: () => run(load), close: () => setShown(undefined) };
}
