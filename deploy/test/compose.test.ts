/** The image and the Compose file under Docker, with the commands of docs/install.md. */
import { beforeEach, expect, test } from "vitest";

import { Box } from "./support/box.js";
import { say, shows, signIn } from "./support/browser.js";
import { Chat } from "./support/chat.js";
import { expectAppRuns, expectFileFound, expectHealthy, expectMessage, type Status } from "./support/checks.js";
import { Container } from "./support/container.js";
import { documented } from "./support/dist.js";

const URLS = [7700, 7710, 7720].map((port) => `https://localhost:${port}`);

const box = new Box("docker.sh", "cd deploy; docker compose ps --all; docker compose logs | grep -v kind=Election | tail -n 100");
const shell = (commands: string) => box.shell(`cd deploy\n${commands}`);
const container = (service: string) => new Container(box, `cd deploy; docker compose exec ${service}`);
const [node1, node2] = [container("node1"), container("node2")];
const inspect = async (service: string, field: string) => (await shell(`docker inspect -f '${field}' roomkeeper-${service}-1`)).trim();
const addressOf = (service: string) => inspect(service, "{{.NetworkSettings.Networks.roomkeeper_default.IPAddress}}");
let token: string;

beforeEach(async () => {
  await box.shell("if [ -d deploy ]; then (cd deploy && docker compose down --volumes --timeout 0); fi; rm -rf deploy /srv/backups");
  await box.shell("install -D -t deploy /mnt/repository/deploy/compose.yaml");
  const output = await box.shell(documented("Docker Compose"));
  token = output.trim().split("\n").at(-1) ?? "";
});

async function startChat(): Promise<Chat> {
  const chat = new Chat(box.network, URLS, box.path("/root/deploy/ca.crt"), token);
  await chat.continues();
  return chat;
}

test("a browser chats at the published port, and the unprivileged nodes run apps and keep files", async () => {
  const page = await signIn(box, "https://localhost:7700", token);
  await shows(page, "hello");
  await say(page, "hello from a browser");
  await expectFileFound(node1);
  await expectAppRuns(node2);
  expect(await node1.exec("cat", "/proc/1/status")).toMatch(/^Uid:\t10001\b.*^CapBnd:\t0+$.*^NoNewPrivs:\t1$/ms);

  await shell("docker compose restart node1");
  await say(page, "after a restart");
});

test("a chat loses nothing when containers are killed, get new addresses, or all restart", async () => {
  const chat = await startChat();
  for (const service of ["node1", "node2", "node3"]) {
    await shell(`docker compose kill ${service}`);
    await chat.continues();
    await shell("docker compose up --wait");
    await expectHealthy(node1, 3);
  }

  // Docker restarts a node that crashes. Only a process outside the container can kill its process 1.
  await shell(`kill -KILL ${await inspect("node1", "{{.State.Pid}}")}`);
  await expect.poll(() => inspect("node1", "{{.RestartCount}}")).toBe("1");
  await expectHealthy(node1, 3);

  // Another container takes the former address.
  const former = await addressOf("node2");
  await shell("docker compose rm --stop --force node2");
  const image = await inspect("node1", "{{.Image}}");
  await shell(`docker run --detach --name other --network roomkeeper_default --entrypoint sleep ${image} infinity`);
  await shell("docker compose up --wait");
  expect(await addressOf("node2")).not.toBe(former);
  await expectHealthy(node2, 3);
  // Without node3, each ack needs node2.
  await shell("docker rm --force other && docker compose stop node3");
  await chat.continues();

  for (const commands of ["restart", "down && docker compose up --wait", "kill && docker compose up --wait"]) {
    await shell(`docker compose ${commands}`);
    await chat.continues();
  }
  await chat.finish();
  await expectHealthy(node2, 3);
  await chat.expectStored(node2);
});

test("a backup restores after all data is lost, with the same tokens until their key is rotated", async () => {
  const chat = await startChat();
  await chat.finish();
  await shell(documented("Back up to a folder"));
  await shell(documented("Restore from that folder"));
  await expectHealthy(node2, 3);
  await chat.expectStored(node2);
  await expectMessage(node1, "hello");
  const { services } = JSON.parse(await shell("RESTORE='/my backups' RESTORE_BACKUP=id docker compose config --format json"));
  expect(services.node1.entrypoint.slice(-3)).toEqual(["--restore=/my backups", "--backup=id", "--serve"]);

  const read = (token: string) => node1.roomkeeper("room", "--token", token, "read", "lobby");
  expect(await read(token)).toContain("hello");
  await shell("echo TOKEN_KEYS=main,main-2 >.env && docker compose up --wait");
  const rotated = await node1.token("token-2.key", "main-2");
  for (const each of [token, rotated]) await expect.poll(() => read(each)).toContain("hello");
  await shell("echo TOKEN_KEYS=main-2 >.env && docker compose up --wait");
  await expect.poll(() => read(rotated)).toContain("hello");
  await expect(read(token)).rejects.toThrow(/unauthorized|key/);
});

test("a backup restores on a new machine, and the earlier tokens stay valid", async () => {
  await shell(documented("Back up to a folder"));
  await shell("docker compose down --volumes");
  await shell(documented("Restore on a new machine"));
  await expect.poll(() => node2.roomkeeper("room", "--token", token, "read", "lobby")).toContain("hello");
});

test("a node sizes its caches by its memory limit, and gives up its shards while a CPU limit throttles it", async () => {
  box.write("/root/deploy/compose.override.yaml", "services: {node3: {mem_limit: 512m}}");
  await shell("docker compose up --wait");
  expect(await shell("docker compose logs node3")).toContain("storage budget memory_mib=128 ");

  const chat = await startChat();
  const owned = async () => {
    const report: Status = JSON.parse(await shell("docker compose exec node1 roomkeeper status --json || [ $? = 1 ]"));
    return report.nodes.find(({ url }) => url.includes("node3"))?.owned;
  };
  await expect.poll(owned).toBeGreaterThan(0);
  // The busy loop uses up the limit on a machine of any speed.
  await shell("docker compose exec --detach node3 bash -c 'until [ -e /dev/shm/stop ]; do :; done'");
  await shell("docker update --cpus 0.1 roomkeeper-node3-1");
  await expect.poll(() => shell("docker compose logs node3")).toContain("this node gets too little CPU");
  await expect.poll(owned).toBe(0);
  await chat.continues();

  await shell("docker update --cpus $(nproc) roomkeeper-node3-1 && docker compose exec node3 touch /dev/shm/stop");
  await expect.poll(owned).toBeGreaterThan(0);
  await chat.finish();
  await chat.expectStored(node1);
  expect(await inspect("node3", "{{.RestartCount}}")).toBe("0");
});
