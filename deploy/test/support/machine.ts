/** A clean Debian machine with a running systemd, in namespaces. */
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";

import type { Operator } from "./checks.js";
import { DIST, Program, quote, repository, run } from "./dist.js";
import type { Network } from "./network.js";

export async function installDebian(root: string): Promise<void> {
  await run("mmdebstrap", "--quiet", "--variant=apt", "--include=systemd-sysv,dbus", "bookworm", root);
}

export class Machine implements Operator {
  private constructor(private readonly systemd: string) {}

  /** Lasts until the test ends, and leaves `root` unchanged. */
  static async boot(root: string, network: Network): Promise<Machine> {
    const binds = [`${DIST}:/mnt/dist`, `${repository}/examples:/mnt/examples`, `${network.hostsFile}:/etc/hosts`];
    const command = [...network.enter, join(import.meta.dirname, "boot.sh"), root, ...binds.map((bind) => `--bind-ro=${bind}`)];
    const guest = new Program(`exec ${quote(command)}`);
    onTestFinished(() => guest.stop());
    const machine = new Machine(await guest.says(/process (\d+)\n/));
    await expect.poll(() => machine.shell("systemctl is-active multi-user.target")).toBe("active\n");
    return machine;
  }

  /** Runs commands as root, in the folder of the packages. */
  shell(commands: string): Promise<string> {
    const env = ["env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"];
    return run("nsenter", "--all", "--target", this.systemd, ...env, "bash", "-ec", `cd /mnt/dist; sudo() { "$@"; }\n${commands}`);
  }

  roomkeeper(...args: string[]): Promise<string> {
    return this.shell(quote(["roomkeeper", ...args]));
  }

  async example(path: string): Promise<string> {
    return `/mnt/examples/${path}`;
  }

  /** The path outside of a file in the machine. */
  path(inside: string): string {
    return `/proc/${this.systemd}/root${inside}`;
  }
}
