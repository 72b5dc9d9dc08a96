/** Starts the browsers of all tests. They reach nothing but this machine. */
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { type Browser, type BrowserContext, chromium, type LaunchOptions } from "playwright-core";
import { Firefox } from "./firefox.js";
import { WebKit, type WindowKind } from "./webkit.js";

/** Firefox bypasses a proxy for loopback addresses. All other requests go to this one, whose socket cannot exist. */
const FIREFOX_PREFERENCES = {
  "network.proxy.type": 1,
  "network.proxy.socks": "file:///dev/null/no-proxy",
  "network.proxy.socks_port": 1,
  "network.proxy.socks5_remote_dns": true,
  "network.proxy.failover_direct": false,
  "network.proxy.allow_bypass": false,
  "network.dns.forceResolve": "127.0.0.1",
  "network.trr.mode": 5,
  "network.connectivity-service.enabled": false,
  "network.captive-portal-service.enabled": false,
  "network.manage-offline-status": false,
  "datareporting.policy.dataSubmissionEnabled": false,
  "dom.ipc.processPrelaunch.enabled": false,
};

function findChromium(): string {
  return execFileSync(join(import.meta.dirname, "../../../../tools/browser.sh"), { encoding: "utf8" }).trim();
}

function findFirefox(): string {
  const path = process.env["FIREFOX"] ?? "/usr/bin/firefox-esr";
  if (!existsSync(path)) throw new Error(`${path}: no browser there; \`apt-get install firefox-esr\`, or name another one in FIREFOX`);
  return path;
}

function findWebKit(): string {
  const folders = readdirSync("/usr/lib").flatMap((system) => ["4.1", "4.0"].map((api) => `/usr/lib/${system}/webkit2gtk-${api}`));
  const path = folders.map((folder) => join(folder, "MiniBrowser")).find((one) => existsSync(one));
  if (!path) throw new Error("WebKit's MiniBrowser is not in /usr/lib; `apt-get install webkit2gtk-driver xvfb`");
  return path;
}

/**
 * Any installed Chrome or Chromium, or the one that CHROMIUM names. Playwright turns its background traffic and its sandbox off.
 * @param hosts addresses to replace, as in `{ "127.0.0.1:7700": "127.0.0.1:12000" }`
 */
export function launchChromium(hosts: Record<string, string> = {}): Promise<Browser> {
  return chromium.launch(chromiumOptions(hosts));
}

/** With a temporary profile on disk. Other contexts keep IndexedDB in memory. */
export function launchChromiumProfile(): Promise<BrowserContext> {
  return chromium.launchPersistentContext("", chromiumOptions({}));
}

function chromiumOptions(hosts: Record<string, string>): LaunchOptions {
  // The first matching rule counts. An EXCLUDE would take precedence over `hosts`.
  const rules = Object.entries({ ...hosts, "127.0.0.1": "127.0.0.1", localhost: "localhost", "*": "~NOTFOUND" });
  return {
    executablePath: findChromium(),
    args: ["--no-proxy-server", `--host-resolver-rules=${rules.map(([from, to]) => `MAP ${from} ${to}`).join(",")}`],
  };
}

/** Debian's Firefox, or the one that FIREFOX names. */
export function launchFirefox(preferences: Record<string, unknown> = {}): Promise<Firefox> {
  return Firefox.start(findFirefox(), { ...FIREFOX_PREFERENCES, ...preferences });
}

/** WebKitGTK, which has the engine of Safari, on a virtual screen. */
export function launchWebKit(kind: WindowKind = "normal"): Promise<WebKit> {
  return WebKit.start(findWebKit(), kind);
}
