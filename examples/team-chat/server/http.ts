import type { IncomingMessage } from "node:http";
import { RefusedError, RoomkeeperError, WebhookError } from "@roomkeeper/backend";
import { InvalidDeviceError } from "@roomkeeper/backend/push";

const BODY_BYTES_MAX = 1 << 20;

export class HttpError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export function statusOf(error: unknown): number {
  if (error instanceof HttpError || error instanceof RefusedError) return error.status;
  if (error instanceof InvalidDeviceError) return 400;
  if (error instanceof WebhookError) return 401;
  return error instanceof RoomkeeperError ? 503 : 500;
}

export async function readBody(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request) {
    size += chunk.length;
    if (size > BODY_BYTES_MAX) throw new HttpError(413, `The body exceeds ${BODY_BYTES_MAX} bytes.`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

export async function readJson(request: IncomingMessage): Promise<unknown> {
  const body = await readBody(request);
  try {
    return JSON.parse(body.toString());
  } catch {
    throw new HttpError(400, "The body is not JSON.");
  }
}
