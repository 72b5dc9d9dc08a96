/** The Debian package and the tarball on clean machines, installed with the commands of docs/install.md. */
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";

import { expectAppRuns, expectConsole, expectFileFound, expectHealthy, expectMessage, publish } from "./support/checks.js";
import { artifact, DIST, documented, run, scratchFolder } from "./support/dist.js";
import { installDebian, Machine } from "./support/machine.js";
import { Network } from "./support/network.js";

const MESSAGE = "hello from a machine";

const folder = scratchFolder();
const root = join(folder, "debian");
beforeAll(() => installDebian(root));

/** Installs three machines as that section of the page says, and checks that they take a message and a file, and serve the console. */
async function installCluster(heading: string): Promise<[Machine, Machine, Machine]> {
  const network = await Network.create(folder, ["node1", "node2", "node3"]);
  const boot = async () => {
    const machine = await Machine.boot(root, network);
    await machine.shell(documented(heading));
    return machine;
  };
  const [first, second, third] = [await boot(), await boot(), await boot()];
  const on = (host: string) => `--listen ${network.address(host)}`;
  const [join = "no line to paste"] = /sudo roomkeeper join \S+/.exec(await first.shell(`roomkeeper init node1 ${on("node1")}`)) ?? [];
  await second.shell(`${join} --host node2 ${on("node2")}`);
  await third.shell(`${join} --host node3 ${on("node3")}`);
  await expectHealthy(first, 3);
  await publish(first, MESSAGE);
  await expectMessage(second, MESSAGE);
  await expectFileFound(third);
  await expectConsole(network, "https://node3:7700", first.path("/etc/roomkeeper/ca.crt"));
  return [first, second, third];
}

test("the checksums cover every file", async () => {
  const checked = await run("env", "-C", DIST, "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS");
  const files = (await run("ls", DIST)).split("\n").filter((name) => name !== "" && name !== "SHA256SUMS");
  expect(checked.trim().split("\n").sort()).toEqual(files.map((name) => `${name}: OK`).sort());
});

test("lintian finds no error in the Debian package", async () => {
  await run("lintian", "--allow-root", "--fail-on", "error", join(DIST, artifact(/\.deb$/)));
});

test("three machines with the Debian package form a cluster, reload their settings, and keep their data through an upgrade and a purge", async () => {
  const [first, , third] = await installCluster("Debian and Ubuntu");
  await expectAppRuns(first);

  const process = () => third.shell("systemctl show roomkeeper --property=MainPID --value");
  const before = await process();
  expect(await third.shell(`stat --format=%U /proc/${before}`)).toBe("roomkeeper\n");
  await third.shell(`printf '[quotas]\\nrooms_per_user = 77\\n' >>/etc/roomkeeper/roomkeeper.toml; systemctl reload roomkeeper`);
  await expect.poll(() => third.roomkeeper("config", "show", "quotas.rooms_per_user")).toMatch(/file +77/);
  await expect(first.roomkeeper("doctor")).rejects.toThrow(/PROBLEM: quotas.rooms_per_user is .* but 77/);
  expect(await process()).toBe(before);

  await third.shell("dpkg --install ./*.deb");
  expect(["0\n", before]).not.toContain(await process());
  await expectHealthy(third, 3);

  await third.shell("apt-get purge --yes roomkeeper");
  expect(await process()).toBe("0\n");
  await third.shell("dpkg --install ./*.deb && systemctl enable --now roomkeeper");
  await expectHealthy(third, 3);
  await expectMessage(third, MESSAGE);
});

test("the tarball runs a cluster that another node restores after all disks are lost, and has completions, manuals and licences", async () => {
  const [first, machine, third] = await installCluster("Other Linux systems");
  expect(await machine.shell("systemctl is-active roomkeeper")).toBe("active\n");

  await machine.shell("roomkeeper backup create /srv/backups");
  for (const each of [first, machine, third]) await each.shell("roomkeeper token rotate-key main-2");
  for (const each of [first, machine, third]) await each.shell("systemctl stop roomkeeper && find /var/lib/roomkeeper -mindepth 1 -delete");
  const restore = documented("After `init`", "backup").replace("/mnt/backups", "/srv/backups").replace("HOST", "node2");
  const [line = "no line to paste"] = /sudo roomkeeper join \S+/.exec(await machine.shell(restore)) ?? [];
  await first.shell(line);
  // As a new machine, whose profile has the rotated key. The first machine's profile has the former one.
  await third.shell(`find /etc/roomkeeper -mindepth 1 -delete && ${line} --host node3 --listen $(getent hosts node3 | cut -d' ' -f1)`);
  await expectHealthy(first, 3);
  await expectMessage(third, MESSAGE);
  for (const each of [first, machine, third]) await each.shell("roomkeeper token retire-key main");
  await expectHealthy(third, 3);

  const share = "/usr/local/share";
  expect(await machine.shell(`. ${share}/bash-completion/completions/roomkeeper; complete -p roomkeeper`)).toContain("-F _roomkeeper");
  expect(await machine.shell(`zcat ${share}/man/man1/roomkeeper-init.1.gz`)).toContain(".SH SYNOPSIS");
  expect(await machine.shell(`cat ${share}/doc/roomkeeper/THIRD-PARTY-NOTICES`)).toContain("Fabrice Bellard");
  expect(await machine.shell(`head -n 1 ${share}/doc/roomkeeper/docs/install.md`)).toContain("# Install");
});
