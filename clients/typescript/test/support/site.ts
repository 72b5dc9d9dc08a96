/** Serves a test's script to browsers, bundled with the SDK's source or with the module that BROWSERS_SDK names. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "rolldown";

/** The part of Playwright's `Page` that Firefox's pages have too. */
export interface ScriptedPage {
  goto(url: string): Promise<unknown>;
  /** The expression must yield a string or `undefined`, or a promise of one. */
  evaluate(expression: string): Promise<string | undefined>;
}

/** An object in a page. Arguments and results travel as JSON. */
export type Remote<T> = {
  readonly [Name in keyof T]: T[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Awaited<Result>> : never;
};

export class Site<Options, Program> {
  private constructor(private readonly server: Server) {}

  /**
   * @param script a module that exports `start(options: Options): Program`
   * @param sdk the path of a module to use in place of the SDK's source
   */
  static async serve<Options, Program>(script: URL, sdk = process.env["BROWSERS_SDK"]): Promise<Site<Options, Program>> {
    const { output } = await build({
      input: { page: fileURLToPath(script) },
      plugins: [{ name: "sdk", resolveId: (source) => (sdk && source.endsWith("/src/index.js") ? resolve(sdk) : null) }],
      write: false,
    });
    const server = createServer(({ url }, response) => {
      const file = output.find(({ fileName }) => url === `/${fileName}`);
      if (file?.type === "chunk") response.setHeader("content-type", "text/javascript").end(file.code);
      else response.setHeader("content-type", "text/html").end("<!doctype html><title>test</title>");
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    return new Site(server);
  }

  /** Loads or reloads the page, and calls the script's `start`. */
  async load(page: ScriptedPage, options: Options): Promise<Remote<Program>> {
    const origin = `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
    await page.goto(origin);
    await page.evaluate(`import("${origin}/page.js").then(({ start }) => { globalThis.program = start(${JSON.stringify(options)}); })`);
    const call = async (name: string, args: unknown[]): Promise<unknown> => {
      const result = await page.evaluate(`Promise.resolve(program.${name}(...${JSON.stringify(args)})).then(JSON.stringify)`);
      return result === undefined ? undefined : JSON.parse(result);
    };
    return new Proxy({} as Remote<Program>, {
      // `await` looks for `then`.
      get: (_, name: string) => (name === "then" ? undefined : (...args: unknown[]) => call(name, args)),
    });
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }
}
