/** A reverse proxy that serves a node under a path, and nothing beside it. */
import { once } from "node:events";
import { createServer, request } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";

const PREFIX = "/a/rk";

export interface Proxy {
  /** Where the node is served, without a slash at its end. */
  readonly url: string;
  readonly close: () => void;
}

export async function startProxy(node: string): Promise<Proxy> {
  const { hostname: host, port } = new URL(node);
  const inner = (path = "") => (path.startsWith(`${PREFIX}/`) ? path.slice(PREFIX.length) : undefined);
  const server = createServer((asked, answer) => {
    const path = inner(asked.url);
    if (path === undefined) {
      answer.writeHead(404).end();
      return;
    }
    const passed = request({ host, port, path, method: asked.method, headers: asked.headers }, (said) => {
      said.pipe(answer.writeHead(said.statusCode ?? 502, said.headers));
    });
    asked.pipe(passed).on("error", () => answer.destroy());
  });
  server.on("upgrade", (asked, socket: Socket) => {
    const path = inner(asked.url);
    if (path === undefined) {
      socket.end("HTTP/1.1 404 Not Found\r\n\r\n");
      return;
    }
    const headers = Object.entries(asked.headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
    const upstream = connect(Number(port), host).on("error", () => socket.destroy());
    upstream.write(`GET ${path} HTTP/1.1\r\n${headers.join("")}\r\n`);
    socket.on("error", () => upstream.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${PREFIX}`;
  return { url, close: () => server.close().closeAllConnections() };
}
