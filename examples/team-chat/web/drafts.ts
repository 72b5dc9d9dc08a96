/** The user's unsent texts, by room or thread. They survive a reload, and are deleted at sign-out. */
import { me } from "./session.ts";

const PREFIX = `team-chat draft ${me} `;

/** The chat also works if the browser denies storage, or it is full. */
function withStorage<Result>(use: (storage: Storage) => Result): Result | undefined {
  try {
    return use(localStorage);
  } catch (error) {
    console.warn("Drafts cannot be kept:", error);
    return undefined;
  }
}

export const readDraft = (key: string): string => withStorage((storage) => storage.getItem(PREFIX + key)) ?? "";

export function writeDraft(key: string, text: string): void {
  withStorage((storage) => (text ? storage.setItem(PREFIX + key, text) : storage.removeItem(PREFIX + key)));
}

export function deleteDrafts(): void {
  withStorage((storage) => {
    for (const key of Object.keys(storage)) if (key.startsWith(PREFIX)) storage.removeItem(key);
  });
}
