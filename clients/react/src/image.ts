import type { FileElement } from "@roomkeeper/client";
import { useEffect, useMemo, useState } from "react";

import { useFileSource } from "./file-source.js";

/** Connects React Native's `<Image>` to a file. */
export interface FileImage {
  /** For one `<Image {...props} />`. */
  readonly props: {
    readonly source: { readonly uri: string } | undefined;
    readonly onLoad: () => void;
    readonly onError: () => void;
  };
  /** Set while the file cannot be shown. Keep the image mounted, so that a later try can succeed. */
  readonly error: Error | undefined;
}

/** Like `useFileSource`, for React Native, whose images take a URL as a property. */
export function useImage(name: string, id: string | undefined): FileImage {
  const [uri, setUri] = useState("");
  const [element] = useState(() => new ImageElement(setUri));
  const { ref, error } = useFileSource(name, id);
  useEffect(() => ref(element), [ref, element]);
  const props = useMemo(() => ({ source: uri ? { uri } : undefined, onLoad: element.loaded, onError: element.failed }), [uri, element]);
  return { props, error };
}

/** The members of an `<img>` that `room.showFile` uses. */
class ImageElement implements FileElement {
  currentSrc = "";
  readonly #listeners = new Map<string, () => void>();

  constructor(private readonly show: (uri: string) => void) {}

  get src(): string {
    return this.currentSrc;
  }

  set src(uri: string) {
    this.currentSrc = uri;
    this.show(uri);
  }

  removeAttribute(): void {
    this.src = "";
  }

  addEventListener(type: string, listener: () => void, { signal }: { signal: AbortSignal }): void {
    this.#listeners.set(type, listener);
    signal.addEventListener("abort", () => this.#listeners.delete(type));
  }

  readonly loaded = (): void => this.#listeners.get("load")?.();

  readonly failed = (): void => {
    // The next try may have the same URL, and an image loads only a source that has changed.
    this.src = "";
    this.#listeners.get("error")?.();
  };
}
