/** Hands pushes to the providers. A push never waits here: if it cannot start now, it is `busy` and returns to the queue. */
import { keyOf } from "./devices.js";
import type { Job, UnreadJob } from "./job.js";
import type { Payload } from "./payload.js";
import { InvalidDeviceError, type Outcome, type Provider, REQUEST_MS } from "./providers/provider.js";
import { within } from "./time.js";
import type { Device } from "./types.js";

/** For each service, so that a slow one delays no other. */
const REQUESTS_MAX = 100;
const REMEMBERED_MAX = 10_000;

export type Result = Outcome | { kind: "busy"; waitMs?: number };

function remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}

/** Names the one notification that a device shows for a room. */
const slotOf = (device: Device, { user, tag }: Job): string => `${keyOf(device)} ${tag} ${user}`;

/** Whether a job would repeat, replace or withdraw a notification that is at least as new. */
function isOutdated(job: Job, sent: UnreadJob): boolean {
  const isSameLife = sent.life === job.life;
  if (job.type === "cleared") return isSameLife && (sent.offset > job.offset || sent.replaces === job.offset);
  return sent.time > job.time || (isSameLife && sent.offset === job.offset && sent.replaces === job.replaces);
}

export class Dispatcher {
  readonly #providers: ReadonlyMap<string, Provider>;
  /** The number of open requests, by service. */
  readonly #requests = new Map<string, number>();
  /** The slots with an open request. A second one could overtake it. */
  readonly #sending = new Set<string>();
  /** The newest notification that was sent, by slot. */
  readonly #sent = new Map<string, UnreadJob>();
  /** The end of a `Retry-After`, by device. Providers throttle single devices, so it does not pause the whole service. */
  readonly #throttledUntil = new Map<string, number>();

  constructor(providers: ReadonlyMap<string, Provider>) {
    this.#providers = providers;
  }

  /** Returns a device with only the fields that its provider knows, or throws an `InvalidDeviceError`. */
  parse(input: unknown): Device {
    const device: Device = Object(input);
    const provider = this.#providers.get(device.provider);
    if (!provider) throw new InvalidDeviceError(`provider: expected ${[...this.#providers.keys()].join(" or ")}`);
    if (typeof device.address !== "string" || !/^[!-~]{1,2048}$/.test(device.address)) {
      throw new InvalidDeviceError("address: expected 1 to 2,048 visible ASCII characters");
    }
    return provider.parse(device);
  }

  /** Whether any device can get this job. */
  serves(job: Job): boolean {
    return job.type === "unread" || [...this.#providers.values()].some(({ canClear }) => canClear);
  }

  /** Whether this device can get this job. The providers' options may have changed since it registered. */
  accepts(device: Device, job: Job): boolean {
    try {
      this.parse(device);
    } catch (error) {
      if (error instanceof InvalidDeviceError) return false;
      throw error;
    }
    return job.type === "unread" || this.#providers.get(device.provider)!.canClear;
  }

  async send(device: Device, job: Job, payload: Payload): Promise<Result> {
    const send = (provider: Provider): Promise<Outcome> => provider.send(device, payload);
    const slot = slotOf(device, job);
    const newest = this.#sent.get(slot);
    if (newest && isOutdated(job, newest)) return { kind: "done" };
    if (this.#sending.has(slot)) return { kind: "busy" };
    this.#sending.add(slot);
    const result = await this.#request(device, send).finally(() => this.#sending.delete(slot));
    if (job.type === "unread" && (result.kind === "done" || result.kind === "pending")) remember(this.#sent, slot, job);
    return result;
  }

  async confirm(device: Device, job: Job, ticket: string): Promise<Result> {
    const result = await this.#request(device, async (provider) => provider.confirm?.(ticket) ?? { kind: "done" });
    const slot = slotOf(device, job);
    if (result.kind === "failed" && this.#sent.get(slot)?.time === job.time) this.#sent.delete(slot);
    return result;
  }

  close(): void {
    for (const provider of this.#providers.values()) provider.close?.();
  }

  async #request(device: Device, call: (provider: Provider) => Promise<Outcome>): Promise<Result> {
    const provider = this.#providers.get(device.provider)!;
    const service = provider.serviceOf?.(device) ?? device.provider;
    const key = keyOf(device);
    const waitMs = (this.#throttledUntil.get(key) ?? 0) - Date.now();
    if (waitMs > 0) return { kind: "busy", waitMs };
    const open = this.#requests.get(service) ?? 0;
    if (open >= REQUESTS_MAX) return { kind: "busy" };

    this.#requests.set(service, open + 1);
    // Not every library can cancel a request, so one that has timed out counts until it ends.
    const request = call(provider).finally(() => this.#requests.set(service, this.#requests.get(service)! - 1));
    const outcome = await within(REQUEST_MS, service, request);
    if (outcome.kind === "failed" && outcome.waitMs) remember(this.#throttledUntil, key, Date.now() + outcome.waitMs);
    return outcome;
  }
}
