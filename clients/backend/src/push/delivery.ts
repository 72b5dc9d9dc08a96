/** Runs one job: finds the devices, checks and words the notification, and decides what follows each provider's answer. */
import type { Nodes } from "../nodes.js";
import type { Notification } from "../types.js";
import { readStanding } from "../users.js";
import { withoutContent } from "./content.js";
import { type Devices, keyOf, type Registration } from "./devices.js";
import type { Dispatcher, Result } from "./dispatcher.js";
import { type Job, placeOf, type UnreadJob } from "./job.js";
import { alertPayload, expiryOf, type Payload, silentPayload } from "./payload.js";
import type { Task } from "./queue.js";
import type { Current, Reading } from "./reading.js";
import { within } from "./time.js";
import type { PushOptions } from "./types.js";
import type { Watches } from "./watches.js";

/** Each is four times the former one. A task with another delay passes through several of the queue's rooms. */
export const DELAYS_MS = [0, 1000, 4000, 16_000, 64_000, 256_000] as const;
export const RENDER_MS = 10_000;
/** An older push, such as that of a process that was frozen, may have been redacted or replaced. It is composed again. */
const FRESH_MS = 15_000;

interface Settings<Data> {
  nodes: Nodes;
  devices: Devices;
  dispatcher: Dispatcher;
  reading: Reading<Data>;
  watches: Watches;
  render: PushOptions<Data>["render"];
  onError(error: Error): void;
}

function notificationOf<Data>(job: UnreadJob, { unread, mentions, meta, message }: Current<Data>): Notification<Data> {
  const { reason, replaces, hasContent } = job;
  return {
    ...placeOf(job),
    reason,
    unread,
    mentions,
    ...(replaces !== undefined && { replaces }),
    ...(hasContent && meta && { meta }),
    message: hasContent ? message : withoutContent(message),
  };
}

export class Delivery<Data> {
  readonly #settings: Settings<Data>;

  constructor(settings: Settings<Data>) {
    this.#settings = settings;
  }

  /** The queue's handler. A job that fails is retried by itself, and so holds up no other. */
  async prepare(job: Job): Promise<() => Promise<Task<Job>[]>> {
    const { dispatcher } = this.#settings;
    const { device, receipt } = job;
    if (device && receipt) return () => this.#follow(job, receipt.registration, dispatcher.confirm(device, job, receipt.ticket));
    try {
      const registrations = await this.#findDevices(job);
      if (registrations.length === 0) return async () => [];
      const freshUntil = Date.now() + FRESH_MS;
      const payload = await this.#compose(job);
      return async () => (payload ? this.#deliver(job, registrations, payload, freshUntil) : []);
    } catch (error) {
      return async () => this.#retry(job, error);
    }
  }

  async #findDevices(job: Job): Promise<Registration[]> {
    const { nodes, devices, dispatcher } = this.#settings;
    // Each attempt asks, because the user may have been revoked while the job waited.
    const { locked_out: isLockedOut, valid_from: validFrom = 0 } = await readStanding(nodes, job.user);
    if (isLockedOut) return [];
    return devices.owned(
      job.user,
      validFrom,
      (device) => dispatcher.accepts(device, job.type) && (job.device === undefined || job.device === keyOf(device)),
    );
  }

  async #compose(job: Job): Promise<Payload | undefined> {
    const { reading, render } = this.#settings;
    if (job.type !== "unread") {
      const badge = await reading.badge(job.user);
      if (job.type === "badge" && badge === undefined) throw new Error("the cluster could not count all of the user's rooms");
      return silentPayload(job, badge);
    }
    const { current } = await reading.notification(job);
    const text = current && (await within(RENDER_MS, "render", render(notificationOf(job, current))));
    // The badge comes last, so that a slow `render` cannot put an older number behind a newer one.
    return current && text ? alertPayload(job, await reading.badge(job.user), current, text) : undefined;
  }

  async #deliver(job: Job, registrations: Registration[], payload: Payload, freshUntil: number): Promise<Task<Job>[]> {
    const { dispatcher, watches } = this.#settings;
    const sent = await Promise.all(
      registrations.map(async ({ id, device }) => {
        const sending = dispatcher.send(device, job, payload, freshUntil);
        const tasks = await this.#follow({ ...job, device: keyOf(device) }, id, sending);
        return { device, tasks, isAccepted: ["done", "pending"].includes((await sending).kind) };
      }),
    );
    const reaches = (type: Job["type"]): boolean => sent.some(({ device, isAccepted }) => isAccepted && dispatcher.accepts(device, type));
    if (reaches("cleared")) await watches.begin(job, reaches("badge") ? payload.badge : undefined);
    return sent.flatMap(({ tasks }) => tasks);
  }

  /** Returns what follows a request for one device. */
  async #follow(job: Job, registration: string, request: Promise<Result>): Promise<Task<Job>[]> {
    try {
      const result = await request;
      switch (result.kind) {
        case "done":
        case "outdated":
          return [];
        case "pending":
          return this.#delay({ ...job, receipt: { ticket: result.ticket, registration } });
        case "busy":
          return this.#delay(job, result.waitMs);
        case "gone":
          await this.#settings.devices.remove(job.user, ({ id }) => id === registration);
          return [];
        case "failed":
          if (result.reason) this.#report(job, "failed", new Error(result.reason));
          return this.#delay({ ...job, receipt: undefined }, result.waitMs);
        case "rejected":
          if (result.reason) this.#report(job, "was dropped", new Error(result.reason));
          return [];
      }
    } catch (error) {
      return this.#retry(job, error);
    }
  }

  #retry(job: Job, cause: unknown): Task<Job>[] {
    this.#report(job, "failed", cause);
    return this.#delay(job);
  }

  /** @param backoffMs the device's, which replaces the job's own growing delay */
  #delay(job: Job, backoffMs?: number): Task<Job>[] {
    const delays = (job.delays ?? 0) + (backoffMs === undefined ? 1 : 0);
    const due = Date.now() + (backoffMs ?? DELAYS_MS[Math.min(delays, DELAYS_MS.length - 1)]!);
    if (due < expiryOf(job)) return [{ job: { ...job, delays }, due }];
    this.#report(job, "was dropped", new Error("it would be more than a day late"));
    return [];
  }

  #report({ user }: Job, result: string, cause: unknown): void {
    this.#settings.onError(new Error(`a push to ${user} ${result}: ${cause instanceof Error ? cause.message : cause}`, { cause }));
  }
}
