/** Keeps the push subscriptions of the users' browsers, and sends to them. A real backend stores them and its keys in a database. */
import { isIP } from "node:net";
import { generateRequestDetails, generateVAPIDKeys, type PushSubscription } from "web-push";

import type { Notice } from "../app/model.ts";
import { HttpError } from "./http.ts";

/** Push services write to this address about problems. Put your own here. */
const CONTACT = "mailto:chat@example.com";
const DEVICES_MAX = 10;
const SUBSCRIPTION_LENGTH_MAX = 4000;
const TTL_SECONDS = 86_400;
/** Roomkeeper waits 15 s for the webhook's answer. */
const TIMEOUT_MS = 5000;

export class WebPush {
  readonly #keys = generateVAPIDKeys();
  readonly #isLoopback: boolean;
  /** By user, oldest first. */
  readonly #devices = new Map<string, PushSubscription[]>();

  /** @param isLoopback for tests: accepts endpoints on 127.0.0.1, and no others */
  constructor(isLoopback: boolean) {
    this.#isLoopback = isLoopback;
  }

  /** Browsers need it to subscribe. */
  get publicKey(): string {
    return this.#keys.publicKey;
  }

  /** Adds a subscription, given as its JSON. Throws an `HttpError` if it is invalid. */
  subscribe(user: string, json: string): void {
    try {
      if (json.length > SUBSCRIPTION_LENGTH_MAX) throw new Error(`it exceeds ${SUBSCRIPTION_LENGTH_MAX} characters`);
      const device: PushSubscription = JSON.parse(json);
      // Encrypting checks the types of the fields, and the keys.
      generateRequestDetails(device, "test");
      this.#checkEndpoint(device.endpoint);
      this.#forget(user, device.endpoint);
      this.#devices.set(user, [...(this.#devices.get(user) ?? []), device].slice(-DEVICES_MAX));
    } catch (error) {
      throw new HttpError(400, `The push subscription is invalid: ${(error as Error).message}`);
    }
  }

  /** Tries each device once, and logs failures: a retry of the webhook would delay the notifications of everybody else in the room. */
  async send(user: string, notice: Notice): Promise<void> {
    const report = (error: Error) => console.error(`A push to ${user} failed: ${error.message}`);
    await Promise.all((this.#devices.get(user) ?? []).map((device) => this.#sendTo(user, device, notice).catch(report)));
  }

  async #sendTo(user: string, device: PushSubscription, notice: Notice): Promise<void> {
    // Android delays a push of normal urgency while it dozes. There is no `topic`: Firebase keeps only four for an offline device.
    const options = { vapidDetails: { subject: CONTACT, ...this.#keys }, urgency: "high", TTL: TTL_SECONDS } as const;
    const { method, headers, body } = generateRequestDetails(device, JSON.stringify(notice), options);
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const response = await fetch(device.endpoint, { method, headers, body: new Uint8Array(body), redirect: "error", signal });
    await response.body?.cancel();
    const hasUnsubscribed = response.status === 404 || response.status === 410;
    if (hasUnsubscribed) this.#forget(user, device.endpoint);
    else if (!response.ok) throw new Error(`the push service answered HTTP ${response.status}`);
  }

  /** Users choose the address that this backend posts to. */
  #checkEndpoint(endpoint: string): void {
    const { protocol, hostname } = new URL(endpoint);
    if (this.#isLoopback) {
      if (hostname !== "127.0.0.1") throw new Error("endpoint must be on 127.0.0.1, because CHAT_PUSH_LOOPBACK is set");
    } else if (protocol !== "https:" || isIP(hostname) || !/\w\.\w/.test(hostname)) {
      throw new Error("endpoint must be an https URL with a domain name");
    }
  }

  #forget(user: string, endpoint: string): void {
    const others = this.#devices.get(user)?.filter((device) => device.endpoint !== endpoint);
    if (others) this.#devices.set(user, others);
  }
}
