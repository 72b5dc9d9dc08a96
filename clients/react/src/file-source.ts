import type { FileElement } from "@roomkeeper/client";
import { useEffect, useState } from "react";

import { useClient } from "./provider.js";

/** Connects an element to a file. */
export interface FileSource {
  /** For one `<img>`, `<video>` or `<audio>` that has no `src`. */
  readonly ref: (element: FileElement | null) => void;
  /** Set while the file cannot be shown. Keep the element mounted, so that a later try can succeed. */
  readonly error: Error | undefined;
}

/** Shows a file or a thumbnail. A picture is loaded once, and a player keeps its position when it needs a new link. */
export function useFileSource(name: string, id: string | undefined): FileSource {
  const room = useClient()?.room(name);
  const [element, ref] = useState<FileElement | null>(null);
  const [failure, setFailure] = useState<{ readonly id: string; readonly error: Error | undefined }>();
  useEffect(() => {
    // An element that is unmounted because of the error must not clear it, or it would be mounted again without end.
    if (!element) return;
    setFailure(undefined);
    if (id === undefined) return;
    return room?.showFile(id, element, { onError: (error) => setFailure({ id, error }) });
  }, [room, id, element]);
  return { ref, error: failure?.id === id ? failure?.error : undefined };
}
