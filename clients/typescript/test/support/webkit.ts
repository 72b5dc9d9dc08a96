/** Drives WebKitGTK's MiniBrowser through its remote inspector. WebDriver cannot open a normal window: its sessions are always private. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { vi } from "vitest";
import { WebKitPage } from "./webkit-page.js";

export type WindowKind = "normal" | "private";

/** Only ends a start that hangs. */
const WAIT = { timeout: 120_000, interval: 50 };

export class WebKit {
  readonly #home = mkdtempSync(join(tmpdir(), "roomkeeper-webkit-"));
  /** Requests to other hosts than loopback end here. */
  readonly #proxy = createServer((socket) => socket.destroy());
  readonly #children: { readonly child: ChildProcess; readonly ended: Promise<unknown> }[] = [];
  /** By the path of their inspector's socket. */
  readonly #pages = new Map<string, WebKitPage>();
  #inspector = "";
  #output = "";
  /** A blank page that opens the others, one at a time. */
  #opener!: Promise<WebKitPage>;

  static async start(program: string, kind: WindowKind): Promise<WebKit> {
    const webkit = new WebKit();
    try {
      await webkit.#start(program, kind);
      return webkit;
    } catch (cause) {
      await webkit.close();
      throw new Error(`WebKit did not start:\n${webkit.#output}`, { cause });
    }
  }

  /** All pages share their stored data. */
  async newPage(): Promise<WebKitPage> {
    const opener = this.#opener;
    const page = opener.then(async (first) => {
      await first.evaluate(`void open("about:blank", "_blank", "noopener")`);
      return this.#attach();
    });
    this.#opener = page.then(() => opener);
    return page;
  }

  async close(): Promise<void> {
    for (const page of this.#pages.values()) page.detach();
    for (const { child, ended } of this.#children.toReversed()) {
      child.kill();
      await ended;
    }
    this.#proxy.close();
    rmSync(this.#home, { recursive: true });
  }

  async #start(program: string, kind: WindowKind): Promise<void> {
    const screen = this.#spawn(["Xvfb", "-displayfd", "1", "-screen", "0", "1280x900x24", "-nolisten", "tcp"], {});
    let display = "";
    screen.stdout!.on("data", (text) => (display += text));
    await vi.waitUntil(() => display.endsWith("\n"), WAIT);
    const proxy = await listen(this.#proxy);
    const placeholder = createServer();
    this.#inspector = await listen(placeholder);
    await once(placeholder.close(), "close");
    const flags = [
      ...(kind === "private" ? ["--private"] : []),
      "--enable-developer-extras=true",
      "--javascript-can-open-windows-automatically=true",
      `--proxy=http://${proxy}`,
      "--ignore-host=127.0.0.1",
      "--ignore-host=localhost",
    ];
    this.#spawn([program, ...flags, "about:blank"], {
      DISPLAY: `:${display.trim()}`,
      WEBKIT_INSPECTOR_HTTP_SERVER: this.#inspector,
      WEBKIT_DISABLE_COMPOSITING_MODE: "1",
      // The browser must not use the desktop's services.
      DBUS_SESSION_BUS_ADDRESS: "disabled:",
      DBUS_SYSTEM_BUS_ADDRESS: "disabled:",
      NO_AT_BRIDGE: "1",
    }).stdout!.resume();
    this.#opener = this.#attach();
    await this.#opener;
  }

  #spawn(command: readonly string[], env: Record<string, string>): ChildProcess {
    // The kernel ends the program if the test is killed.
    const child = spawn("setpriv", ["--pdeathsig", "KILL", "--", ...command], {
      env: { PATH: process.env["PATH"], HOME: this.#home, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    child.stderr.on("data", (text) => (this.#output = `${this.#output.slice(-4_000)}${text}`));
    this.#children.push({ child, ended: once(child, "close") });
    return child;
  }

  /** Waits until the inspector lists a new page. */
  async #attach(): Promise<WebKitPage> {
    const path = await vi.waitFor(async () => {
      const list = await (await fetch(`http://${this.#inspector}`)).text();
      const found = list.match(/\/socket\/\d+\/\d+\/WebPage/g)?.find((one) => !this.#pages.has(one));
      if (!found) throw new Error("the inspector lists no new page");
      return found;
    }, WAIT);
    const page = await WebKitPage.attach(`ws://${this.#inspector}${path}`);
    this.#pages.set(path, page);
    return page;
  }
}

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
