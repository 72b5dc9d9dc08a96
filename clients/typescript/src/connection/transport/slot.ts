/** Browsers open six HTTP/1.1 connections to a host, for all tabs together. Two must stay free for short requests. */
const SLOTS = 4;

/** The right to keep a request to a host open. Tabs share the slots as Web Locks. */
export class Slot {
  readonly #host: string;
  readonly #released: Promise<unknown>;
  #isHeld = false;

  /** @param signal releases the slot */
  constructor(url: string, signal: AbortSignal) {
    this.#host = new URL(url).host;
    this.#released = new Promise((resolve) => signal.addEventListener("abort", resolve));
  }

  /** Whether a request may stay open now. Never waits for another tab. */
  async acquire(): Promise<boolean> {
    const isBrowser = globalThis.location !== undefined;
    if (!isBrowser) return true;
    try {
      for (let n = 0; n < SLOTS && !this.#isHeld; n++) this.#isHeld = await this.#lock(`roomkeeper slot ${n} ${this.#host}`);
      return this.#isHeld;
    } catch {
      // Locks are missing on insecure pages, and refused where site data is blocked. Few tabs are visible at once.
      return globalThis.document?.visibilityState !== "hidden";
    }
  }

  #lock(name: string): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const hold = (lock: Lock | null) => {
        resolve(lock !== null);
        return lock && this.#released;
      };
      navigator.locks.request(name, { ifAvailable: true }, hold).catch(reject);
    });
  }
}
