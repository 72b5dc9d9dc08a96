/**
 * All stages of the Dockerfile, with the command of docs/install.md. It compiles RocksDB and the server.
 *
 * No image is pulled. Debian's packages and this machine's Rust stand in for the two base images, under their names.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

import { Box } from "./support/box.js";
import { expectAppRuns, expectHealthy, expectMessage } from "./support/checks.js";
import { Container, VERSION } from "./support/container.js";
import { documented, Program, repository, run } from "./support/dist.js";

const BUILD_TIMEOUT_MS = 4 * 60 * 60_000;
/** Some of the packages of the official Rust image. The build must install whatever else it needs. */
const RUST_PACKAGES = "ca-certificates,curl,g++,git,make";

const box = new Box("docker.sh", "tail -n 60 build.log");

/** Lets the build reach Debian's packages and the crates. The daemon has no name server, so it still finds no registry. */
async function connectNetwork(): Promise<void> {
  const router = new Program(`exec slirp4netns --configure --disable-host-loopback ${box.process} tap0`);
  onTestFinished(() => router.stop());
  await expect.poll(() => box.shell("ip route")).toContain("default");
}

async function importBaseImages(): Promise<void> {
  const archive = join(box.folder, "state/base.tar");
  const install = (...flags: string[]) => run("mmdebstrap", "--quiet", "--variant=apt", ...flags, "bookworm", archive);
  await install();
  await box.shell("docker import /var/lib/base.tar debian:12-slim");

  const sysroot = (await run("rustc", "--print", "sysroot")).trim();
  const [version] = /\d+\.\d+/.exec(await run("rustc", "--version")) ?? [];
  await install(
    `--include=${RUST_PACKAGES}`,
    `--customize-hook=copy-in '${sysroot}/bin' '${sysroot}/lib' /usr/local`,
    // A proxy may have a certificate from this machine's own authority.
    "--customize-hook=copy-in /usr/local/share/ca-certificates /usr/local/share",
    '--customize-hook=chroot "$1" update-ca-certificates',
  );
  await box.shell(`docker import --change 'ENV CARGO_HOME=/usr/local/cargo' /var/lib/base.tar rust:${version}-bookworm`);
}

test("Docker builds the image from source, and Compose runs it", { timeout: BUILD_TIMEOUT_MS }, async () => {
  const build = `docker build -f deploy/Dockerfile -t roomkeeper:${VERSION} .`;
  expect(readFileSync(join(repository, "docs/install.md"), "utf8")).toContain(`\`${build}\``);
  await importBaseImages();
  await connectNetwork();
  await box.shell(`cd /mnt/repository; ${build} >/root/build.log 2>&1`);

  await box.shell("ip link set tap0 down; install -D -t deploy /mnt/repository/deploy/compose.yaml");
  await box.shell(documented("Docker Compose").replace(/^docker load .*/, ""));
  const node = new Container(box, "cd deploy; docker compose exec node2");
  await expectHealthy(node, 3);
  await expectMessage(node, "hello");
  await expectAppRuns(node);
  expect(await node.exec("ls", "/usr/share/doc/roomkeeper/docs")).toContain("install.md");
});
