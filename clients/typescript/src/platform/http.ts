/** The part of the Fetch standard that the client uses. */

export type Fetch = (url: string, request: HttpRequest) => Promise<HttpResponse>;

export interface HttpRequest {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | ArrayBuffer;
  readonly signal?: AbortSignal | undefined;
  /** Aborts the request after this time. It replaces `signal`. */
  readonly timeoutMs?: number;
  readonly redirect?: "error";
  readonly cache?: "no-store";
  /** Lets the request outlast the page. */
  readonly keepalive?: boolean;
}

export interface HttpResponse {
  readonly ok: boolean;
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  /** A platform that buffers responses yields the whole body as one chunk. */
  readonly body: ByteStream | null;
  json(): Promise<unknown>;
}

export interface ByteStream {
  getReader(): { read(): Promise<{ done: false; value: Uint8Array } | { done: true }> };
}

/** The right to keep a request to a host open. */
export interface Slot {
  /** Whether a request may stay open now. Never waits for another tab. */
  acquire(): Promise<boolean>;
}
