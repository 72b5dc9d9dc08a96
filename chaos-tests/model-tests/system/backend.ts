/** An HTTP server on loopback to which the nodes post JSON. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";

export interface Answer {
  status: number;
  body?: object;
}

export abstract class Backend<Body> {
  /** It keeps idle connections, because closing one could fail a request that a node has just begun. */
  readonly #server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    json(request).then(
      async (received) => {
        const { status, body } = await this.answer(received as Body);
        response.writeHead(status).end(body && JSON.stringify(body));
      },
      // A killed node cuts its request short, and repeats it later.
      () => response.writeHead(400).end(),
    );
  });

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async start(): Promise<void> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }

  protected abstract answer(body: Body): Answer | Promise<Answer>;
}
