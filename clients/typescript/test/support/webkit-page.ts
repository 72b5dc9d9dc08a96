/** A page in WebKit's inspector protocol. Commands go to a target, which is replaced when a navigation starts another process. */
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocket } from "ws";
import type { ScriptedPage } from "./site.js";

type Reply = { id: number; result?: unknown; error?: { message: string } };
type Evaluation = { wasThrown?: boolean; result: { objectId?: string; value?: string; description?: string } };
type TargetEvent =
  | ({ method?: undefined; params?: undefined } & Reply)
  | { method: "Target.targetCreated"; params: { targetInfo: { targetId: string; type: string; isProvisional?: boolean } } }
  | { method: "Target.didCommitProvisionalTarget"; params: { newTargetId: string } }
  | { method: "Target.dispatchMessageFromTarget"; params: { message: string } };

/** The document has gone before it answered. */
class Navigated extends Error {}

export class WebKitPage implements ScriptedPage {
  readonly #waiting = new Map<number, { resolve: (reply: Reply) => void; reject: (error: Error) => void }>();
  #target: string | undefined;
  #nextId = 1;

  private constructor(private readonly socket: WebSocket) {
    socket.on("message", (data) => this.#receive(JSON.parse(String(data)) as TargetEvent));
    socket.on("close", () => this.#rejectAll(new Error("WebKit has closed the page")));
  }

  static async attach(url: string): Promise<WebKitPage> {
    const page = new WebKitPage(new WebSocket(url));
    while (page.#target === undefined) await once(page.socket, "message");
    return page;
  }

  /** Always loads a new document, so `url` must differ from the page's address in more than its fragment, or have none. */
  async goto(url: string): Promise<void> {
    const leave = `(document.isLeaving = true, location.replace(${JSON.stringify(url)}))`;
    await this.#read(leave);
    // A new page may replace its blank document once more, which cancels the navigation.
    const state = `document.isLeaving ? "leaving" : location.protocol === "about:" ? ${leave} : document.readyState`;
    while ((await this.#read(state)) !== "complete") await pause(20);
  }

  async evaluate(expression: string): Promise<string | undefined> {
    const promise = await this.#run("Runtime.evaluate", { expression: `(async () => (${expression}))()` });
    return (await this.#run("Runtime.awaitPromise", { promiseObjectId: promise.objectId })).value;
  }

  detach(): void {
    this.socket.terminate();
  }

  /** Runs a script during a navigation. Returns `undefined` if the navigation was quicker. */
  async #read(expression: string): Promise<string | undefined> {
    try {
      return (await this.#run("Runtime.evaluate", { expression })).value;
    } catch (error) {
      if (error instanceof Navigated) return undefined;
      throw error;
    }
  }

  async #run(method: string, params: object): Promise<Evaluation["result"]> {
    const id = this.#nextId++;
    const message = JSON.stringify({ id, method, params });
    const command = { id, method: "Target.sendMessageToTarget", params: { targetId: this.#target, message } };
    const reply = await new Promise<Reply>((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.socket.send(JSON.stringify(command), (error) => error && reject(error));
    });
    if (reply.error) throw new Error(`${method}: ${reply.error.message}`);
    const { wasThrown, result } = reply.result as Evaluation;
    if (wasThrown) throw new Error(result.description ?? result.value);
    return result;
  }

  #receive(event: TargetEvent): void {
    const { method, params } = event;
    if (method === undefined) {
      // The target was gone when the command arrived.
      if (event.error) this.#waiting.get(event.id)?.reject(new Navigated(event.error.message));
    } else if (method === "Target.targetCreated") {
      const { targetId, type, isProvisional } = params.targetInfo;
      if (type === "page" && !isProvisional) this.#target = targetId;
    } else if (method === "Target.didCommitProvisionalTarget") {
      this.#target = params.newTargetId;
      this.#rejectAll(new Navigated("the page has navigated"));
    } else if (method === "Target.dispatchMessageFromTarget") {
      const reply = JSON.parse(params.message) as Reply;
      this.#waiting.get(reply.id)?.resolve(reply);
      this.#waiting.delete(reply.id);
    }
  }

  #rejectAll(error: Error): void {
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }
}
