import { useRef } from "react";

import { useChat } from "../context.js";
import { IconButton, Problem } from "../parts.js";
import { useEmojiPicker } from "./load.js";

/** Opens the picker for a text field. */
export function EmojiButton({ onPick, onClose }: { onPick: (emoji: string) => void; onClose: () => void }) {
  const { texts } = useChat();
  const button = useRef<HTMLButtonElement>(null);
  const { shown, error, open, close } = useEmojiPicker();

  function finish(): void {
    close();
    onClose();
  }

  return (
    <>
      <Problem>{error}</Problem>
      <IconButton
        ref={button}
        icon="react"
        label={texts.emoji}
        aria-haspopup="dialog"
        aria-expanded={shown !== undefined}
        onClick={shown ? finish : open}
      />
      {shown && <shown.Picker rows={shown.rows} anchor={button.current!} onPick={onPick} onClose={finish} />}
    </>
  );
}
