/** Files that the user drags onto the page. */
import { type RefObject, useEffect, useEffectEvent, useState } from "react";

const hasFiles = ({ dataTransfer }: DragEvent): boolean => dataTransfer?.types.includes("Files") ?? false;

// The browser would otherwise open a file that misses its target, in place of the chat.
addEventListener("dragover", (event) => {
  if (!hasFiles(event) || event.defaultPrevented) return;
  event.preventDefault();
  event.dataTransfer!.dropEffect = "none";
});

/** Accepts files anywhere in the pane around `inside`. Returns whether some are being dragged over it. */
export function useDrop(inside: RefObject<HTMLElement | null>, onDrop: (files: File[], hasFolder: boolean) => void): boolean {
  const [isOver, setOver] = useState(false);
  const report = useEffectEvent(onDrop);
  useEffect(() => {
    const pane = inside.current!.closest<HTMLElement>(".pane")!;
    const listening = new AbortController();
    function on(type: "dragover" | "dragleave" | "drop", listener: (event: DragEvent) => void): void {
      pane.addEventListener(type, (event) => hasFiles(event) && listener(event), { signal: listening.signal });
    }
    on("dragover", (event) => {
      event.preventDefault();
      setOver(true);
    });
    on("dragleave", ({ relatedTarget }) => setOver(pane.contains(relatedTarget as Node | null)));
    on("drop", (event) => {
      event.preventDefault();
      setOver(false);
      const items = [...event.dataTransfer!.items];
      const others = items.filter((item) => !item.webkitGetAsEntry()?.isDirectory);
      const files = others.flatMap((item) => item.getAsFile() ?? []);
      report(files, others.length < items.length);
    });
    return () => listening.abort();
  }, [inside]);
  return isOver;
}
