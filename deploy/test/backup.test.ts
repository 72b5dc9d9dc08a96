/** The tarball's binary backs up to SeaweedFS, a real S3 server that checks signatures, and restores from it. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

import { artifact, DIST, Program, quote, run, scratchFolder } from "./support/dist.js";
import { Network } from "./support/network.js";

const PLACE = "s3://backups/chat";
const BUCKET = "http://127.0.0.1:8333/backups";
const scratch = scratchFolder();

/** A network with an empty bucket, until the test ends. */
async function withBucket() {
  const folder = mkdtempSync(join(scratch, "test-"));
  const network = await Network.create(folder, []);
  await run("tar", "-xzf", join(DIST, artifact(/\.tar\.gz$/)), "-C", folder, "--strip-components=1");
  const identities = [{ name: "test", credentials: [{ accessKey: "id", secretKey: "secret" }], actions: ["Admin"] }];
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities }));
  writeFileSync(join(folder, "backup.key"), randomBytes(32).toString("hex"));

  const credentials = ["AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret", "AWS_ENDPOINT_URL=http://127.0.0.1:8333"];
  const settings = ["ROOMKEEPER_BACKUP_KEY_FILE=backup.key", "ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT=0s", `HOME=${folder}`];
  const inside = [...network.enter, "env", "-C", folder, ...credentials, ...settings];
  const roomkeeper = (...args: string[]) => run(...inside, "bin/roomkeeper", ...args);
  const start = (...command: string[]) => {
    const program = new Program(`exec ${quote([...inside, ...command])}`);
    onTestFinished(() => program.stop());
    return program;
  };

  start("weed", "server", "-dir=.", "-ip=127.0.0.1", "-s3", "-s3.config=s3.json", "-master.volumeSizeLimitMB=64", "-volume.max=32");
  const curl = ["curl", "-sSf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "id:secret"];
  const unsigned = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"];
  const s3 = (...args: string[]) => run(...inside, ...curl, ...unsigned, ...args);
  await expect.poll(() => s3("-X", "PUT", BUCKET)).toBe("");
  return { folder, network, inside, roomkeeper, start, s3 };
}

test("encrypted backups in SeaweedFS are pruned, verified and restored, and wrong credentials are refused", async () => {
  const { network, inside, roomkeeper, start } = await withBucket();
  const first = start("bin/roomkeeper", "serve", "--bootstrap", "--data-dir=first");
  await expect.poll(() => network.get("http://127.0.0.1:7700/readyz")).toBeDefined();
  for (const message of ["in the first backup", "in the second backup"]) {
    await roomkeeper("room", "publish", "lobby", message);
    await roomkeeper("backup", "create", PLACE);
  }
  await first.stop();
  expect(await roomkeeper("backup", "prune", PLACE, "--keep", "1")).toContain("Kept 1 of 2");
  await roomkeeper("backup", "verify", PLACE);
  const wrong = run(...inside, "AWS_SECRET_ACCESS_KEY=wrong", "bin/roomkeeper", "backup", "list", PLACE);
  await expect(wrong).rejects.toThrow("SignatureDoesNotMatch");

  start("bin/roomkeeper", "serve", "--bootstrap", "--data-dir=second", "--restore", PLACE);
  await expect.poll(() => network.get("http://127.0.0.1:7700/v1/rooms/lobby/messages")).toMatch(/first backup.*second backup/s);
});

test("twenty scheduled backups outlast flipped bits, outages and killed nodes, which doctor names, and the last restores whole", async () => {
  const { folder, network, inside, roomkeeper, start, s3 } = await withBucket();
  const schedule = [
    `ROOMKEEPER_BACKUP_PLACE=${PLACE}`,
    "ROOMKEEPER_BACKUP_EVERY=3s",
    "ROOMKEEPER_BACKUP_KEEP=3",
    "ROOMKEEPER_CLUSTER_SHARDS=4",
  ];
  const serve = (k: number) => {
    const ports = ["listen", "listen-peer", "listen-admin"].map((flag, at) => `--${flag}=127.0.0.1:77${k}${at}`);
    const membership = k === 0 ? ["--bootstrap", "--initial-nodes=3"] : ["--join=127.0.0.1:7701"];
    return start(
      ...schedule,
      "sh",
      "-c",
      'echo process $$ && exec "$@"',
      "-",
      "bin/roomkeeper",
      "serve",
      `--data-dir=n${k}`,
      ...ports,
      ...membership,
    );
  };
  const nodes = [0, 1, 2].map(serve);
  await expect.poll(() => network.get("http://127.0.0.1:7700/readyz")).toBeDefined();

  const acked: string[] = [];
  let isLoaded = true;
  const publishing = (async () => {
    while (isLoaded) {
      const lines = Array.from({ length: 20 }, () => randomBytes(50).toString("hex"));
      writeFileSync(join(folder, "lines"), lines.join("\n"));
      await run(...inside, "sh", "-c", "bin/roomkeeper room publish lobby <lines");
      acked.push(...lines);
    }
  })();
  const keys = async () => [...(await s3(BUCKET)).matchAll(/<Key>([^<]+)</g)].map(([, key = ""]) => key);
  const manifests = async () => (await keys()).filter((key) => key.startsWith("chat/backups/")).sort();
  const nextBackups = async (count: number) => {
    for (let done = 0; done < count; done++) {
      const newest = (await manifests()).at(-1);
      await expect.poll(async () => (await manifests()).at(-1)).not.toBe(newest);
    }
  };
  const flipBit = async (key: string) => {
    await s3("-o", "object", `${BUCKET}/${key}`);
    const bytes = readFileSync(join(folder, "object"));
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
    writeFileSync(join(folder, "object"), bytes);
    await s3("-T", "object", `${BUCKET}/${key}`);
  };
  // A problem makes it exit with 1.
  const doctor = () => roomkeeper("doctor").catch((error: Error) => error.message);
  const endsAfter = async (trouble: RegExp, repair: () => unknown, diagnose = doctor) => {
    await expect.poll(diagnose).toMatch(trouble);
    await repair();
    await nextBackups(3);
    await expect.poll(doctor).not.toMatch(trouble);
  };

  await nextBackups(2);
  for (const [k, victim] of [
    [1, /packs\/.*\.pack$/],
    [2, /backups\//],
  ] as const) {
    // A backup checks only the packs of the previous one, so a flip can come too late. It is repeated once its backup is pruned.
    let damaged = "";
    const damageAndDiagnose = async () => {
      const kept = await manifests();
      if (!kept.includes(damaged)) {
        damaged = kept.at(-1) ?? "";
        for (const key of await keys()) if (key.includes(basename(damaged)) && victim.test(key)) await flipBit(key);
      }
      return doctor();
    };
    await endsAfter(/check of backups has been failing.* is damaged/, () => {}, damageAndDiagnose);

    await run(
      ...network.enter,
      "nft",
      "table ip outage { chain c { type filter hook input priority 0; tcp dport 8333 reject with tcp reset; }; }",
    );
    await endsAfter(/s3:\/\/backups\/chat is unavailable/, () => run(...network.enter, "nft", "delete table ip outage"));

    process.kill(Number(await nodes[k]?.says(/process (\d+)\n/)), "SIGKILL");
    await endsAfter(/n\d is not running/, () => nodes.push(serve(k)));
  }
  isLoaded = false;
  await publishing;
  await nextBackups(2);
  await Promise.all(nodes.map((node) => node.stop()));

  start("bin/roomkeeper", "serve", "--bootstrap", "--data-dir=restored", "--restore", PLACE);
  await expect.poll(() => roomkeeper("room", "export", "lobby", "lobby.jsonl")).toBeDefined();
  expect(readFileSync(join(folder, "lobby.jsonl"), "utf8").match(/\b[0-9a-f]{100}\b/g)).toEqual(acked);
});
