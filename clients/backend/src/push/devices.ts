/**
 * Who has which devices. A user's own room lists their devices, so erasure removes them. Users can write there, so an entry counts only
 * while it matches the device's newest claim. Claims are hashes in a room of the backend, with one thread for each device. The order
 * of that room decides between sign-ins that race, and a claim's time, which is the cluster's, whether a revocation has ended it.
 */
import { createHash } from "node:crypto";
import { v7 as uuid, v5 as uuidOfName } from "uuid";

import type { Nodes } from "../nodes.js";
import type { Item } from "../types.js";
import { readStanding } from "../users.js";
import { PrivateRoom } from "./room.js";
import type { Device } from "./types.js";

const DEVICES_MAX = 10;
const DAY_MS = 86_400_000;
const CLAIM_RETAIN_MS = 400 * DAY_MS;
const CLAIM_RENEW_MS = 30 * DAY_MS;

export interface Registration {
  /** New for each registration, so that a late removal spares a device that has registered again. */
  id: string;
  device: Device;
}

/** Names a device without revealing its address. */
export const keyOf = ({ provider, address }: Device): string =>
  uuidOfName(createHash("sha256").update(`${provider} ${address}`).digest("hex"), uuidOfName.URL);

const claimOf = (user: string, { provider, address, keys, os }: Device): string =>
  createHash("sha256")
    .update(JSON.stringify([user, provider, address, keys?.p256dh, keys?.auth, os]))
    .digest("base64url");

const isClaimed = (newest: Item<string> | undefined, claim: string, notBefore: number): boolean =>
  newest?.data === claim && newest.time >= notBefore;

function parseList(data: unknown): Registration[] {
  const entries: Partial<Registration>[] = Array.isArray(data) ? data.slice(-DEVICES_MAX) : [];
  return entries.filter(
    (entry): entry is Registration =>
      typeof entry?.id === "string" && typeof entry.device?.provider === "string" && typeof entry.device.address === "string",
  );
}

export class Devices {
  readonly #nodes: Nodes;
  readonly #claims: PrivateRoom<string>;

  constructor(nodes: Nodes, backendUser: string) {
    this.#nodes = nodes;
    this.#claims = new PrivateRoom(nodes, backendUser, "push-claims", { options: { retain_ms: CLAIM_RETAIN_MS } });
  }

  /** Takes the device from its former user. A full list loses the device that registered longest ago. */
  async add(user: string, device: Device): Promise<void> {
    const list = this.#listOf(user);
    if (!list.hasValidName) throw new TypeError("user: a user with devices has an id of at most 119 bytes, where % and : count as three");
    const key = keyOf(device);
    const claim = claimOf(user, device);
    // This fails for a locked-out user, who must leave no claim.
    await list.open();
    const [{ valid_from: validFrom = 0 }, claims] = await Promise.all([readStanding(this.#nodes, user), this.#claims.readLast(key)]);
    // The claim precedes the entry, because `owned` removes entries that lack one.
    if (!isClaimed(claims?.items[0], claim, Math.max(validFrom, Date.now() - CLAIM_RENEW_MS))) {
      await this.#claims.append([{ data: claim, ref: key }]);
    }
    await list.update((data) => {
      const others = parseList(data).filter((entry) => keyOf(entry.device) !== key);
      return [...others, { id: uuid(), device }].slice(-DEVICES_MAX);
    });
  }

  async remove(user: string, isRemoved: (registration: Registration) => boolean): Promise<void> {
    const list = this.#listOf(user);
    if (!list.hasValidName) return;
    await list.update((data) => {
      const registrations = parseList(data);
      return registrations.some(isRemoved) ? registrations.filter((entry) => !isRemoved(entry)) : undefined;
    });
  }

  /** Returns those of the user's devices that are wanted, and forgets any of them that the user has not claimed since `validFrom`. */
  async owned(user: string, validFrom: number, isWanted: (device: Device) => boolean): Promise<Registration[]> {
    const list = this.#listOf(user);
    if (!list.hasValidName) return [];
    const wanted = parseList((await list.readLast())?.items[0]?.data).filter(({ device }) => isWanted(device));
    const claims = await Promise.all(wanted.map(({ device }) => this.#claims.readLast(keyOf(device))));
    const lost = wanted.filter(({ device }, index) => !isClaimed(claims[index]?.items[0], claimOf(user, device), validFrom));
    if (lost.length > 0) await this.remove(user, ({ id }) => lost.some((entry) => entry.id === id));
    return wanted.filter((entry) => !lost.includes(entry));
  }

  #listOf(user: string): PrivateRoom<unknown> {
    return new PrivateRoom(this.#nodes, user, "devices", { options: { retain_messages: 1 } });
  }
}
