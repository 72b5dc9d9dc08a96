/** Files that the user drags onto a conversation. */
import { type RefObject, useEffect, useState } from "react";

import { useLatest } from "../latest.js";

const hasFiles = ({ dataTransfer }: DragEvent): boolean => dataTransfer?.types.includes("Files") ?? false;

/** Accepts files anywhere in the pane around `inside`. Returns whether some are being dragged over it. */
export function useDrop(inside: RefObject<HTMLElement | null>, onDrop: (files: File[], hasFolder: boolean) => void): boolean {
  const [isOver, setOver] = useState(false);
  const report = useLatest(onDrop);
  useEffect(() => {
    const pane = inside.current!.closest<HTMLElement>(".rk-pane, .rk")!;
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
      report.current(files, others.length < items.length);
    });
    // The browser would otherwise open a file that misses the pane, in place of the chat.
    function refuse(event: DragEvent): void {
      if (!hasFiles(event) || event.defaultPrevented) return;
      event.preventDefault();
      event.dataTransfer!.dropEffect = "none";
    }
    pane.closest<HTMLElement>(".rk")!.addEventListener("dragover", refuse, { signal: listening.signal });
    return () => listening.abort();
  }, [inside, report]);
  return isOver;
}
