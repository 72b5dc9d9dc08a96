/** What the user types with. */
import type { KeyboardEvent } from "react";

/** Whether the key belongs to an input method. Safari ends the composition before its Enter, which only the key code reveals. */
export const isComposing = ({ nativeEvent }: KeyboardEvent): boolean => nativeEvent.isComposing || nativeEvent.keyCode === 229;

/** There, focusing a field opens a keyboard that covers the messages. */
export const isTouchScreen = (): boolean => matchMedia("(pointer: coarse)").matches;

export function focusAtEnd(field: HTMLTextAreaElement | null): void {
  field?.focus({ preventScroll: true });
  field?.setSelectionRange(field.value.length, field.value.length);
}
