/** Removes the metadata of pictures and videos, measures pictures, and draws their thumbnails. */

import { filesOf, type Group, versionOf } from "../outbox/group.js";
import type { FileData, Files } from "../platform/files.js";
import { RoomkeeperError } from "../types/errors.js";
import type { MessageFile } from "../types/files.js";
import { OCTET_STREAM } from "./inputs.js";
import { inspect } from "./metadata/index.js";

/** The last of these pages have decoded nothing, so even reading the files crashes the tab. */
const CRASHES_MAX = 4;

export interface Prepared {
  readonly files: MessageFile[];
  readonly bytes: Record<string, string>;
  extraSize: number;
  /** The new bytes, by key. */
  readonly drawn: Map<string, FileData>;
}

/**
 * @param mayDecode false if decoding has crashed earlier pages
 * @param read returns the bytes of a key just before they are decoded, or `undefined` to give up
 */
export async function preparePictures(
  group: Group,
  mayDecode: boolean,
  read: (key: string) => Promise<FileData | undefined>,
  files: Files,
): Promise<Prepared | undefined> {
  const prepared: Prepared = { files: [], bytes: { ...group.bytes }, extraSize: 0, drawn: new Map() };
  const add = (id: string, key: string, blob: FileData): void => {
    prepared.bytes[id] = key;
    prepared.drawn.set(key, blob);
  };
  for (const file of filesOf(group)) {
    const key = group.bytes![file.id]!;
    const plan = group.pictures![file.id];
    if (!plan) {
      prepared.files.push(file);
      continue;
    }
    if (!mayDecode && (group.restarts ?? 0) >= CRASHES_MAX) {
      throw new RoomkeeperError("too_large", "this device could not remove the metadata of the files; send smaller pictures", false);
    }
    const original = await read(key);
    if (!original) return undefined;
    const { blob, type: found = file.type } = await inspect(original, plan.isOriginal, files);
    // An application's own type stays.
    const type = file.type === OCTET_STREAM || file.type.startsWith("image/") ? found : file.type;
    // The original has the same pixels, and is on the disk already, where a phone's decoder reads it.
    const picture = mayDecode && type.startsWith("image/") ? await files.measure(original, type) : undefined;
    const { thumbnail, ...pixels } = picture ?? {};
    const isCleaned = blob !== original;
    if (isCleaned) add(file.id, versionOf(key, "e"), blob);
    if (thumbnail) add(plan.thumbnail, versionOf(key, "t"), thumbnail);
    prepared.extraSize += (isCleaned ? file.size : 0) + (thumbnail?.size ?? 0);
    prepared.files.push({
      ...file,
      type,
      size: isCleaned ? blob.size : file.size,
      ...pixels,
      ...(thumbnail && { thumbnail: plan.thumbnail }),
    });
  }
  return prepared;
}
