/** The tarball's binary backs up to SeaweedFS, a real S3 server that checks signatures, and restores from it. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

import { artifact, DIST, Program, quote, run, scratchFolder } from "./support/dist.js";
import { Network } from "./support/network.js";

const PLACE = "s3://backups/chat";
const folder = scratchFolder();

test("encrypted backups in SeaweedFS are pruned, verified and restored, and wrong credentials are refused", async () => {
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
  const put = ["curl", "-sSf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "id:secret", "-X", "PUT"];
  const unsigned = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"];
  await expect.poll(() => run(...inside, ...put, ...unsigned, "http://127.0.0.1:8333/backups")).toBe("");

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
