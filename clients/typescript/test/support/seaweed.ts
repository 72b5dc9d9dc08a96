/** SeaweedFS on loopback: a real S3 server, which checks the nodes' signatures. */
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, vi } from "vitest";
import { freePorts, NodeProcess } from "../../../../tools/launcher.js";

const FLAGS = [
  ...["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"],
  ...["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=32"],
];
const IDENTITIES = [
  { name: "nodes", credentials: [{ accessKey: "id", secretKey: "secret" }], actions: ["Admin"] },
  { name: "anonymous", actions: ["Admin"] },
];

export interface Seaweed {
  /** The variables of nodes that keep their files here. */
  readonly settings: Record<string, string>;
  /** The names of the objects below a prefix of the nodes' place, in order. */
  readonly objects: (prefix: string) => Promise<string[]>;
  readonly stop: () => Promise<void>;
}

/** Starts it with one bucket, in a new folder. */
export async function startSeaweed(folder: string): Promise<Seaweed> {
  const binary = execFileSync(join(import.meta.dirname, "../../../../tools/peer.sh"), ["weed"], { encoding: "utf8" }).trim();
  mkdirSync(folder);
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities: IDENTITIES }));
  const first = await freePorts();
  const ports = ["s3", "master", "volume", "filer"].flatMap((server, at) => [
    `-${server}.port=${first + 2 * at}`,
    `-${server}.port.grpc=${first + 2 * at + 1}`,
  ]);
  const server = new NodeProcess("SeaweedFS", join(folder, "log"));
  server.launch({ binary, args: [...FLAGS, ...ports], env: { ...process.env, TMPDIR: folder }, cwd: folder, endsWithParent: true });

  const endpoint = `http://127.0.0.1:${first}`;
  // The first object makes it create volumes. It holds later ones back until those exist.
  for (const [path, body] of [
    ["files", ""],
    ["files/first", "probe"],
    ["files/second", "probe"],
  ] as const) {
    const store = async () => (await fetch(`${endpoint}/${path}`, { method: "PUT", body })).ok;
    await vi.waitFor(async () => expect(await store()).toBe(true), { timeout: 180_000, interval: 200 });
  }
  const objects = async (prefix: string) => {
    const listing = await (await fetch(`${endpoint}/files?list-type=2&prefix=chat/${prefix}`)).text();
    expect(listing).toContain("<IsTruncated>false");
    return [...listing.matchAll(/<Key>chat\/([^<]*[^/<])</g)].map(([, name]) => name!).sort();
  };
  const settings = {
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "secret",
    AWS_SESSION_TOKEN: "",
    ROOMKEEPER_FILES_PLACE: "s3://files/chat",
  };
  return { settings, objects, stop: () => server.stop("SIGKILL") };
}
