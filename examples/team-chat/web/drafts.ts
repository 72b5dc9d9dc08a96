/** The user's unsent texts, by room or thread. They survive a reload, and are deleted at sign-out or with the room's grant. */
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

/** Deletes all drafts, except those of the rooms `kept`. A key is the room's name, and for a thread also a space and its id. */
export function deleteDrafts(kept: string[] = []): void {
  withStorage((storage) => {
    for (const key of Object.keys(storage)) {
      if (key.startsWith(PREFIX) && !kept.includes(key.slice(PREFIX.length).split(" ")[0]!)) storage.removeItem(key);
    }
  });
}
