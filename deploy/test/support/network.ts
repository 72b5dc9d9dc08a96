/** A network namespace whose only interface is loopback. Each host gets an address on it that nodes do not treat as local. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished } from "vitest";

import { Program, run } from "./dist.js";

export class Network {
  constructor(
    /** The start of a command that runs in this network. */
    readonly enter: string[],
    /** The hosts' /etc/hosts. */
    readonly hostsFile: string,
    private readonly hosts: string[],
  ) {}

  /** Lasts until the test ends. `aliases` are further names of the first host. */
  static async create(folder: string, hosts: string[], aliases: string[] = []): Promise<Network> {
    const holder = new Program("exec unshare --net sh -c 'ip link set lo up && echo process $$ && exec sleep infinity'");
    onTestFinished(() => holder.stop());
    const process = await holder.says(/process (\d+)\n/);
    const network = new Network(["nsenter", "--net", "--target", process], join(folder, `hosts-${process}`), hosts);
    const lines = hosts.map((host, index) => [network.address(host), host, ...(index === 0 ? aliases : [])].join(" "));
    writeFileSync(network.hostsFile, ["127.0.0.1 localhost", ...lines, ""].join("\n"));
    for (const host of hosts) await run(...network.enter, "ip", "address", "add", `${network.address(host)}/32`, "dev", "lo");
    return network;
  }

  address(host: string): string {
    if (!this.hosts.includes(host)) throw new Error(`${host} is not one of ${this.hosts}`);
    return `192.0.2.${this.hosts.indexOf(host) + 1}`;
  }

  /** Returns the body of a successful response. Trusts the authority in the file `ca`. */
  get(url: string, ca?: string): Promise<string> {
    const curl = ["curl", "-sS", "--fail-with-body", "--noproxy", "*", ...(ca ? ["--cacert", ca] : []), url];
    const withHosts = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', this.hostsFile];
    return run(...this.enter, ...withHosts, ...curl);
  }
}
