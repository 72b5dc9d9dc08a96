/** The image, with the commands, variables and volumes that Compose and Helm render. No container engine or Kubernetes takes part. */
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";

import { render } from "./support/chart.js";
import { expectAppRuns, expectConsole, expectFileFound, expectHealthy, expectMessage, publish } from "./support/checks.js";
import { Container, type Image, unpackImage } from "./support/container.js";
import { repository, run, scratchFolder } from "./support/dist.js";
import { Network } from "./support/network.js";

const folder = scratchFolder();
let image: Image;
beforeAll(async () => {
  image = await unpackImage(folder);
});

test("the image does not run as root", () => {
  expect(image.config.User).toMatch(/^[1-9]\d*:[1-9]\d*$/);
});

test("the image has the name that Docker's containerd store looks for", () => {
  const [{ annotations }] = JSON.parse(readFileSync(join(folder, "image/index.json"), "utf8")).manifests;
  expect(annotations["io.containerd.image.name"]).toBe(`docker.io/library/${image.tag}`);
});

interface ComposeService {
  image: string;
  entrypoint: string[];
  command: string[];
  healthcheck: { test: string[] };
  volumes: { source: string; target: string; read_only?: boolean }[];
}

test("the Compose file runs a cluster that survives a restart", async () => {
  const rendered = await run("docker-compose", "--file", join(repository, "deploy/compose.yaml"), "config", "--format", "json");
  const services: Record<string, ComposeService> = JSON.parse(rendered).services;
  const network = await Network.create(folder, Object.keys(services));
  const containers: Container[] = [];
  for (const [host, { image: tag, entrypoint, command, volumes }] of Object.entries(services)) {
    expect(tag).toBe(image.tag);
    const mounts = volumes.map(({ source, target, read_only }) => ({ source: join(folder, source), target, isReadOnly: !!read_only }));
    // A new volume is a copy of the folder that it covers.
    for (const { source, target } of mounts) await run("cp", "--archive", "--no-target-directory", image.root + target, source);
    containers.push(new Container(image, network, { host, entrypoint, args: command, mounts }));
  }
  const [first, second] = containers as [Container, Container];
  for (const container of containers) container.start();
  await expectHealthy(first, 3);
  // The hosts share one loopback, so a route gives the check a local source address instead.
  const address = network.address("node2");
  await run(...network.enter, "ip", "route", "replace", "local", address, "dev", "lo", "table", "local", "src", "127.0.0.1");
  await second.exec(...services["node2"]!.healthcheck.test.slice(1).map((word) => word.replace("127.0.0.1", address)));
  await publish(first, "hello from Compose");
  await expectFileFound(first);
  await expectAppRuns(first);
  await expectConsole(network, "https://node1:7700", join(folder, "keys/ca.crt"));

  await Promise.all(containers.map((container) => container.stop()));
  for (const container of containers) container.start();
  await expectHealthy(second, 3);
  await expectMessage(second, "hello from Compose");
});

test("the Compose file takes a restore and token keys from variables", async () => {
  const variables = ["RESTORE=/my backups", "RESTORE_BACKUP=id", "TOKEN_KEYS=main,main-2"];
  const file = join(repository, "deploy/compose.yaml");
  const { services } = JSON.parse(await run("env", ...variables, "docker-compose", "--file", file, "config", "--format", "json"));
  expect(services.node1.entrypoint.slice(-4)).toEqual(["--token-keys=main,main-2", "--restore=/my backups", "--backup=id", "--serve"]);
});

/** Renders the chart, and plays the kubelet for it in a new network. Each pod's volumes are in a subfolder of `root`. */
async function install(...values: string[]) {
  const root = mkdtempSync(join(folder, "pods-"));
  const objects = await render(...values);
  const { metadata, spec } = objects.find(({ kind }) => kind === "StatefulSet");
  const { securityContext, volumes, containers } = spec.template.spec;
  const [container] = containers;
  expect(container.image).toBe(image.tag);
  const headless = objects.find(({ kind, metadata }) => kind === "Service" && metadata.name === spec.serviceName);
  expect(headless.spec).toMatchObject({ clusterIP: "None", publishNotReadyAddresses: true });
  expect(container.readinessProbe.httpGet.path).toBe("/routez");
  const configMap = (name: string): Record<string, string> => objects.find(({ metadata }) => metadata.name === name).data;
  const names = Array.from({ length: spec.replicas }, (_, ordinal) => `${metadata.name}-${ordinal}`);
  const hostOf = (pod: string) => `${pod}.${spec.serviceName}.apps.svc.cluster.local`;
  const network = await Network.create(folder, names.map(hostOf), ["chat-roomkeeper.apps.svc"]);

  /** As the kubelet prepares it: owned by root, and open to the pod's group. */
  async function createVolume(pod: string, name: string): Promise<string> {
    const path = join(root, pod, name);
    await run("install", "-d", "-m", "2775", "-g", String(securityContext.fsGroup), path);
    const volume = volumes.find((volume: { name: string }) => volume.name === name);
    if (volume?.hostPath) return volume.hostPath.path;
    if (volume === undefined) mkdirSync(join(path, "lost+found"), { recursive: true, mode: 0o700 });
    for (const { secret } of volume?.projected?.sources ?? []) {
      const { data } = objects.find(({ kind, metadata }) => kind === "Secret" && metadata.name === secret.name);
      for (const { key, path: file } of secret.items) {
        writeFileSync(join(path, file), atob(data[key]), { mode: volume.projected.defaultMode });
      }
    }
    for (const [file, text] of Object.entries(volume?.configMap ? configMap(volume.configMap.name) : {})) {
      writeFileSync(join(path, file), text);
    }
    return path;
  }

  async function startPod(pod: string): Promise<Container> {
    const fields: Record<string, string> = {
      "metadata.name": pod,
      "status.podIP": network.address(hostOf(pod)),
      "metadata.labels['controller-revision-hash']": "first",
      "metadata.labels['topology.kubernetes.io/zone']": `zone-${pod}`,
    };
    const env: Record<string, string> = {};
    for (const { name, value, valueFrom } of container.env) {
      const entry = valueFrom?.configMapKeyRef;
      env[name] = value ?? (entry ? configMap(entry.name)[entry.key] : fields[valueFrom.fieldRef.fieldPath]);
    }
    const args = container.args.map((arg: string) => arg.replace(/\$\((\w+)\)/g, (text, name) => env[name] ?? text));
    const mounts = [];
    for (const { name, mountPath, readOnly } of container.volumeMounts) {
      mounts.push({ source: await createVolume(pod, name), target: mountPath, isReadOnly: !!readOnly });
    }
    const user = `${securityContext.runAsUser}:${securityContext.runAsGroup}`;
    const started = new Container(image, network, { host: hostOf(pod), args, env, user, mounts });
    started.start();
    return started;
  }

  async function passProbes(pod: Container): Promise<void> {
    await expect.poll(() => pod.exec(...container.startupProbe.exec.command)).toBe("");
    for (const { httpGet } of [container.livenessProbe, container.readinessProbe]) {
      const { containerPort } = container.ports.find(({ name }: { name: string }) => name === httpGet.port);
      await expect
        .poll(() => network.get(`http://${network.address(pod.specification.host)}:${containerPort}${httpGet.path}`))
        .toBeTruthy();
    }
  }

  return { root, names, network, startPod, passProbes };
}

test("the chart runs a cluster, which its first pod rejoins after losing its volume", async () => {
  const { root, names, network, startPod, passProbes } = await install("spread.replicasByZone=true");
  const pods = await Promise.all(names.map(startPod));
  const [first, second] = pods as [Container, Container];
  const [firstName, secondName] = names as [string, string];
  for (const pod of pods) await passProbes(pod);
  await expectHealthy(first, 3);
  await publish(first, "hello from the chart");
  await expectFileFound(first);
  await expectAppRuns(first);
  await expectConsole(network, "https://chat-roomkeeper.apps.svc:7700", join(root, firstName, "authority/ca.crt"));

  // A new pod keeps only the claimed volume.
  await second.stop();
  await run("rm", "-r", join(root, secondName, "setup"));
  const restarted = await startPod(secondName);
  await passProbes(restarted);
  await expectHealthy(restarted, 3);
  expect(await restarted.exec("cat", "/run/roomkeeper/node/roomkeeper.toml")).toContain("pause_after_restore = true");

  await first.stop();
  await run("rm", "-r", join(root, firstName));
  const emptied = await startPod(firstName);
  await passProbes(emptied);
  await expectMessage(emptied, "hello from the chart");
  await emptied.roomkeeper("node", "remove", "1", "--force");
  await expectHealthy(emptied, 3);
});

test("the chart restores a chosen, encrypted backup once, and a pod that then loses its volume joins", async () => {
  const shared = join(folder, "backups");
  await run("install", "-d", "-m", "777", shared);
  writeFileSync(join(shared, "key"), "5a".repeat(32));
  const place = "/mnt/backups/chat";
  const values = [
    `extraVolumes[0].name=backups,extraVolumes[0].hostPath.path=${shared}`,
    "extraVolumeMounts[0].name=backups,extraVolumeMounts[0].mountPath=/mnt/backups",
    "settings.ROOMKEEPER_BACKUP_KEY_FILE=/mnt/backups/key",
  ];
  const former = await install(...values, "replicas=1");
  const source = await former.startPod(former.names[0]!);
  await former.passProbes(source);
  await publish(source, "in the chosen backup");
  await source.roomkeeper("backup", "create", place);
  const [id] = /\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ/.exec(await source.roomkeeper("backup", "list", place))!;
  await publish(source, "in a later backup");
  await source.roomkeeper("backup", "create", place);
  await source.stop();

  const restore = [`restore.place=${place}`, `restore.backup=${id}`, "authority.tokenKeys={main-2}"];
  const { root, names, startPod, passProbes } = await install(...values, ...restore);
  const [first, second] = (await Promise.all(names.map(startPod))) as [Container, Container];
  await passProbes(first);
  await expectHealthy(second, 3);
  await publish(second, "after the restore");

  await first.stop();
  await run("rm", "-r", join(root, names[0]!));
  const emptied = await startPod(names[0]!);
  await passProbes(emptied);
  const messages = await emptied.roomkeeper("room", "tail", "lobby", "--from", "beginning", "--count", "2");
  expect(messages).toMatch(/in the chosen backup.*after the restore/s);
});

test("the chart renders as a subchart, for IPv6, with a service account and a pause before stopping", async () => {
  const objects = await render("enabled=true", "ipv6=true", "serviceAccountName=backups", "preStopSeconds=20");
  const pod = objects.find(({ kind }) => kind === "StatefulSet").spec.template.spec;
  expect(pod).toMatchObject({ serviceAccountName: "backups", terminationGracePeriodSeconds: 80 });
  const [{ args, env, lifecycle }] = pod.containers;
  expect(args).toContain("--listen=::");
  expect(env).toContainEqual({ name: "ROOMKEEPER_LISTEN_METRICS", value: "[::]:7703" });
  expect(lifecycle.preStop.exec.command).toEqual(["sleep", "20"]);
});

test("the chart uses an existing authority instead of creating one", async () => {
  const objects = await render("authority.existingSecret=ours");
  expect(objects.map(({ kind }) => kind).sort()).toEqual(["ConfigMap", "Job", "PodDisruptionBudget", "Service", "Service", "StatefulSet"]);
  const { sources } = objects.find(({ kind }) => kind === "StatefulSet").spec.template.spec.volumes[0].projected;
  expect(sources).toMatchObject([{ secret: { name: "ours" } }, { secret: { name: "ours", optional: true } }]);
});

test.each([
  ["image.repository=", "image.repository: name the registry path"],
  ["restore.backup=id", "restore.place"],
  ["replica=5", "replica"],
  ["settings.retain=1h", "retain"],
])("the chart refuses %s", async (value, cause) => {
  await expect(render(value)).rejects.toThrow(new RegExp(`Error: .*${cause}`, "s"));
});
