/** Hermes's event loop, and its calls to the host. */
import { decode, encode, MARK, type Result, resultOf, type Services, type ToHermes, type ToHost, type Turn, unwrap } from "../messages.js";

declare const print: (line: string) => void;
/** The debugger assigns it. */
declare const hostReply: string;

type Blocking<T> = { [Name in keyof T]: T[Name] extends (...args: infer A) => infer R ? (...args: A) => Awaited<R> : never };
type Deferred<T> = { [Name in keyof T]: T[Name] extends (...args: infer A) => infer R ? (...args: A) => Promise<Awaited<R>> : never };

const microtasks: (() => void)[] = [];
const timers = new Map<number, { readonly due: number; readonly run: () => void }>();
const calls = new Map<number, (result: Result) => void>();
let nextId = 1;

/** Listeners for the host's events. */
export const listeners: ((name: string, payload: object) => void)[] = [];

/** Calls the host, and returns its result. */
export const blocking = services((call) => exchange(call)) as { [Name in keyof Services]: Blocking<Services[Name]> };

/** Calls the host, and returns a promise. */
export const deferred = services((call) => {
  const id = newId();
  tell({ ...call, id });
  return new Promise<Result>((resolve) => calls.set(id, resolve)).then(unwrap);
}) as { [Name in keyof Services]: Deferred<Services[Name]> };

export function newId(): number {
  return nextId++;
}

export function report(problem: unknown): void {
  tell({ kind: "problem", text: String((problem as Error | undefined)?.stack ?? problem) });
}

export function queueMicrotask(task: () => void): void {
  microtasks.push(task);
}

export function setTimeout(task: (...args: unknown[]) => void, ms = 0, ...args: unknown[]): number {
  const id = newId();
  timers.set(id, { due: Date.now() + ms, run: () => task(...args) });
  return id;
}

export function clearTimeout(id: number): void {
  timers.delete(id);
}

/** Never returns. */
export function runEventLoop(program: object): void {
  // Loading the bundle has queued microtasks.
  runTask(() => {});
  for (;;) {
    const next = Math.min(...Array.from(timers.values(), ({ due }) => due));
    const ms = timers.size > 0 ? Math.max(0, next - Date.now()) : undefined;
    const { messages, areTimersPaused } = exchange({ kind: "wait", ms }) as Turn;
    for (const message of messages) runTask(() => receive(message, program));
    if (areTimersPaused) continue;
    const expired = [...timers].filter(([, { due }]) => due <= Date.now()).sort(([a, x], [b, y]) => x.due - y.due || a - b);
    for (const [id, { run }] of expired) if (timers.delete(id)) runTask(run);
  }
}

function receive(message: ToHermes, program: object): void {
  switch (message.kind) {
    case "run": {
      const running = resultOf(() => Reflect.apply(Reflect.get(program, message.name), program, message.args));
      running.then((result) => tell({ kind: "result", id: message.id, result })).catch(report);
      break;
    }
    case "event":
      for (const listener of listeners) listener(message.name, message.payload);
      break;
    case "result":
      calls.get(message.id)?.(message.result);
      calls.delete(message.id);
      break;
  }
}

function runTask(task: () => void): void {
  for (let next: (() => void) | undefined = task; next; next = microtasks.shift()) {
    try {
      next();
    } catch (error) {
      report(error);
    }
  }
}

function services(send: (call: ToHost & { kind: "call" }) => unknown): unknown {
  const methodsOf = (service: keyof Services) =>
    new Proxy(
      {},
      {
        get:
          (_, method: string) =>
          (...args: unknown[]) =>
            send({ kind: "call", service, method, args }),
      },
    );
  return new Proxy({}, { get: (_, service: keyof Services) => methodsOf(service) });
}

function tell(message: ToHost): void {
  print(MARK + encode(message));
}

function exchange(message: ToHost): unknown {
  tell(message);
  // biome-ignore lint/suspicious/noDebugger: the host replies while Hermes is paused
  debugger;
  return unwrap(decode(hostReply));
}
