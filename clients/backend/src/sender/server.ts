/** The push sender as a program: a `Push` behind an HTTP server, for backends in other languages. */
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";

import { RefusedError } from "../errors.js";
import { WebhookError, type WebhookSecret } from "../hooks.js";
import { InvalidDeviceError, Push } from "../push/index.js";
import type { WebhookEvent } from "../types.js";
import { fetchText } from "./render.js";
import type { Settings } from "./settings.js";

const CONNECTIONS_MAX = 1024;
/** For a request's headers and body. */
const RECEIVE_MS = 15_000;

/** The type is part of the signed body, so that one kind of request cannot be replayed as another. */
interface DeviceEvent {
  type: "device.register" | "device.unregister";
  data?: { user: string; device: unknown };
}

interface Reply {
  status: number;
  body?: object;
}

export interface Sender {
  url: string;
  /** Answers the open requests, and finishes the pushes that have begun. */
  close(): Promise<void>;
}

async function changeDevice(push: Push, { type, data }: DeviceEvent): Promise<Reply> {
  const { user, device } = Object(data);
  try {
    await (type === "device.register" ? push.register(user, device) : push.unregister(user, device));
    return { status: 204 };
  } catch (error) {
    if (error instanceof InvalidDeviceError || error instanceof TypeError) return { status: 400, body: { error: error.message } };
    if (error instanceof RefusedError && !error.details.retry) return { status: 409, body: { error: error.message } };
    throw error;
  }
}

async function receive(push: Push, event: WebhookEvent | DeviceEvent): Promise<Reply> {
  switch (event.type) {
    case "device.register":
    case "device.unregister":
      return changeDevice(push, event);
    case "room.unread":
    case "room.cleared":
      await push.enqueue(event);
      return { status: 204 };
    default:
      // A later release may add events of rooms. Any other type is a mistake of the backend.
      if (String(event.type).startsWith("room.")) return { status: 204 };
      return { status: 400, body: { error: "type: expected device.register, device.unregister, or an event of a notifying webhook" } };
  }
}

async function route(push: Push, secret: WebhookSecret, request: IncomingMessage): Promise<Reply> {
  switch (`${request.method} ${request.url?.split("?")[0]}`) {
    case "POST /events":
      return receive(push, await secret.verify(request));
    case "GET /public-key":
      return { status: 200, body: { key: await push.publicKey() } };
    case "GET /healthz":
      return { status: 200, body: { status: "ok" } };
    default:
      return { status: 404, body: { error: "expected POST /events, GET /public-key or GET /healthz" } };
  }
}

export async function startSender(
  { listen, secret, renderUrl, push: options }: Settings,
  onError: (error: Error) => void,
): Promise<Sender> {
  const push = await Push.start({ ...options, onError, render: (notification) => fetchText(renderUrl, secret, notification) });
  function refuse(error: Error): Reply {
    if (error instanceof WebhookError) return { status: 401, body: { error: error.message } };
    if (error instanceof SyntaxError) return { status: 400, body: { error: "the body is not JSON" } };
    onError(error);
    return { status: 503, body: { error: "the request failed, and the sender's log says why; try again" } };
  }
  const server = createServer({ requestTimeout: RECEIVE_MS }, async (request, response) => {
    const { status, body } = await route(push, secret, request).catch(refuse);
    // A closing server would wait for a connection that stays open.
    response.shouldKeepAlive &&= server.listening;
    response.writeHead(status, body && { "Content-Type": "application/json" }).end(JSON.stringify(body));
  });
  server.maxConnections = CONNECTIONS_MAX;
  try {
    await once(server.listen(listen), "listening");
  } catch (error) {
    await push.close();
    throw error;
  }
  const { address, family, port } = server.address() as AddressInfo;
  return {
    url: `http://${family === "IPv6" ? `[${address}]` : address}:${port}`,
    async close() {
      await Promise.all([once(server.close(), "close"), push.close()]);
    },
  };
}
