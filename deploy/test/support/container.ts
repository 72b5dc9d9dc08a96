/** Processes in the image's unpacked root, in place of a container engine. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFailed, onTestFinished } from "vitest";

import type { Operator } from "./checks.js";
import { artifact, DIST, Program, quote, repository, run } from "./dist.js";
import type { Network } from "./network.js";

export interface Image {
  tag: string;
  root: string;
  config: { User: string; Entrypoint: string[]; Cmd: string[]; Env: string[] };
}

export async function unpackImage(folder: string): Promise<Image> {
  const read = (path: string) => JSON.parse(readFileSync(join(folder, path), "utf8"));
  await run("tar", "-xf", join(DIST, artifact(/\.oci\.tar$/)), "-C", folder, "--one-top-level=image");
  const [manifest] = read("image/manifest.json");
  const [tag] = manifest.RepoTags;
  const root = join(folder, "root");
  await run("umoci", "raw", "unpack", "--image", `${folder}/image:${tag}`, root);
  return { tag, root, config: read(`image/${manifest.Config}`).config };
}

export interface Specification {
  host: string;
  /** Follows the image's entry point, unless `entrypoint` replaces that. */
  args: string[];
  entrypoint?: string[];
  env?: Record<string, string>;
  /** UID:GID, in place of the image's. */
  user?: string;
  mounts: { source: string; target: string; isReadOnly: boolean }[];
}

export class Container implements Operator {
  #process: Program | undefined;

  constructor(
    private readonly image: Image,
    private readonly network: Network,
    readonly specification: Specification,
  ) {
    onTestFinished(() => this.stop());
    onTestFailed(() => console.log(`Log of ${specification.host}:\n${this.#process?.output}`));
  }

  /** The hosts share one network namespace, so each listens on its own address instead of on all. */
  start(): void {
    const { host, args, entrypoint = this.image.config.Entrypoint } = this.specification;
    this.#process = new Program(`exec ${quote(this.#contain([...entrypoint, ...args, `--listen=${this.network.address(host)}`]))}`);
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }

  /** Like `docker exec`. */
  exec(...command: string[]): Promise<string> {
    return run(...this.#contain(command));
  }

  roomkeeper(...args: string[]): Promise<string> {
    return this.exec("roomkeeper", ...args);
  }

  #contain(command: string[]): string[] {
    const { host, env = {}, user = this.image.config.User, mounts } = this.specification;
    const binds = [`${this.network.hostsFile}:/etc/hosts:ro`, `${repository}/examples:/mnt/examples:ro`];
    binds.push(...mounts.map(({ source, target, isReadOnly }) => `${source}:${target}:${isReadOnly ? "ro" : "rw"}`));
    const own = Object.entries(env).map(([name, value]) => `${name}=${value.replace("0.0.0.0", this.network.address(host))}`);
    // Engines take HOME from the user's entry in the image.
    const variables = ["HOME=/var/lib/roomkeeper", ...this.image.config.Env, ...own];
    const script = join(import.meta.dirname, "contain.sh");
    return [...this.network.enter, script, this.image.root, ...user.split(":"), ...binds, "--", ...variables, ...command];
  }
}
