/** Runs one job: finds the devices, checks and words the notification, and decides what follows each provider's answer. */
import type { Nodes } from "../nodes.js";
import { readStanding } from "../users.js";
import { type Devices, keyOf, type Registration } from "./devices.js";
import type { Dispatcher, Result } from "./dispatcher.js";
import type { Job } from "./job.js";
import { alertPayload, clearingPayload, expiryOf, type Payload } from "./payload.js";
import { DELAYS_MS, type Task } from "./queue.js";
import { readBadge, readNotification } from "./reading.js";
import { within } from "./time.js";
import type { PushOptions } from "./types.js";

const RENDER_MS = 10_000;
/** An older push, such as that of a process that was frozen, may have been redacted or replaced. It is composed again. */
const FRESH_MS = 10_000;

interface Settings<Data> {
  nodes: Nodes;
  devices: Devices;
  dispatcher: Dispatcher;
  render: PushOptions<Data>["render"];
  badgePrefix: string;
  onError(error: Error): void;
}

export class Delivery<Data> {
  readonly #settings: Settings<Data>;

  constructor(settings: Settings<Data>) {
    this.#settings = settings;
  }

  /** The queue's handler. Neither step rejects, so a job that keeps failing holds up no other. */
  async prepare(job: Job): Promise<() => Promise<Task<Job>[]>> {
    const { nodes, devices, dispatcher } = this.#settings;
    try {
      // Each attempt asks, because the user may have been revoked while the job waited.
      const { blocked, locked_out: isLockedOut, valid_from: validFrom = 0 } = await readStanding(nodes, job.user);
      if (isLockedOut) return async () => [];
      const registrations = await devices.owned(
        job.user,
        validFrom,
        (device) => dispatcher.accepts(device, job) && (job.device === undefined || job.device === keyOf(device)),
      );
      const dispatch = registrations.length > 0 && (await this.#planDispatch(job, blocked));
      if (!dispatch) return async () => [];
      return async () => (await Promise.all(registrations.map((each) => this.#deliver(job, each, dispatch)))).flat();
    } catch (error) {
      return async () => this.#retry(job, error);
    }
  }

  async #planDispatch(job: Job, blocked: readonly string[]): Promise<((registration: Registration) => Promise<Result>) | undefined> {
    const { nodes, dispatcher, badgePrefix } = this.#settings;
    const { receipt } = job;
    if (receipt) return ({ device }) => dispatcher.confirm(device, job, receipt.ticket);
    // The badge comes first, because it can take seconds.
    const badge = await readBadge(nodes, job.user, badgePrefix);
    const freshUntil = Date.now() + FRESH_MS;
    const payload = await this.#compose(job, badge, blocked);
    if (!payload) return undefined;
    return async ({ device }) => (Date.now() > freshUntil ? { kind: "busy" } : dispatcher.send(device, job, payload));
  }

  async #compose(job: Job, badge: number | undefined, blocked: readonly string[]): Promise<Payload | undefined> {
    const { nodes, render } = this.#settings;
    if (job.type === "cleared") return clearingPayload(job, badge);
    const notification = await readNotification<Data>(nodes, job);
    // The cluster has applied the blocks that existed when it sent the event.
    if (!notification || blocked.includes(notification.message.from)) return undefined;
    const text = await within(RENDER_MS, "render", render(notification));
    return text ? alertPayload(job, badge, notification, text) : undefined;
  }

  async #deliver(all: Job, registration: Registration, dispatch: (registration: Registration) => Promise<Result>): Promise<Task<Job>[]> {
    const job = { ...all, device: keyOf(registration.device) };
    const registrationId = job.receipt?.registration ?? registration.id;
    try {
      const result = await dispatch(registration);
      switch (result.kind) {
        case "done":
          return [];
        case "pending":
          return this.#delay({ ...job, receipt: { ticket: result.ticket, registration: registrationId } });
        case "busy":
          return this.#delay(job, result.waitMs);
        case "gone":
          await this.#settings.devices.remove(job.user, ({ id }) => id === registrationId);
          return [];
        case "failed":
          return this.#retry({ ...job, receipt: undefined }, new Error(result.reason), result.waitMs);
        case "rejected":
          this.#report(job, "was dropped", new Error(result.reason));
          return [];
      }
    } catch (error) {
      return this.#retry(job, error);
    }
  }

  #retry(job: Job, cause: unknown, waitMs?: number): Task<Job>[] {
    this.#report(job, "failed", cause);
    return this.#delay(job, waitMs);
  }

  /** Each delay is four times the former one, up to the queue's longest. */
  #delay(job: Job, waitMs = 0): Task<Job>[] {
    const delays = (job.delays ?? 0) + 1;
    const due = Date.now() + Math.max(waitMs, DELAYS_MS[Math.min(delays, DELAYS_MS.length - 1)]!);
    if (due < expiryOf(job)) return [{ job: { ...job, delays }, due }];
    this.#report(job, "was dropped", new Error("it would be more than a day late"));
    return [];
  }

  #report({ user }: Job, result: string, cause: unknown): void {
    this.#settings.onError(new Error(`a push to ${user} ${result}: ${cause instanceof Error ? cause.message : cause}`, { cause }));
  }
}
