/** The chart's optional parts on Kubernetes. */
import { expect, test } from "vitest";

import { say, signIn } from "./support/browser.js";
import { Chat } from "./support/chat.js";
import { status } from "./support/checks.js";
import { defineResources, startPrometheus } from "./support/prometheus.js";
import { Release } from "./support/release.js";

const URL = "https://localhost";

const release = new Release();
const { box } = release;
const first = release.pod(0);

test("an Ingress carries a browser, a large file, and a chat through a rolling upgrade", async () => {
  await box.shell(`openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout tls.key -out tls.crt
    kubectl create secret tls public --cert tls.crt --key tls.key`);
  await release.install({ ingress: { enabled: true, className: "nginx", host: "localhost", tlsSecret: "public" } });
  const ca = box.path("/root/tls.crt");
  await expect.poll(() => box.network.get(`${URL}/readyz`, ca)).toBeDefined();
  const token = await first.token();

  // The console could fall back to HTTP, so the test waits for a frame of a WebSocket.
  const page = await signIn(box, URL, token);
  const socket = page.waitForEvent("websocket").then((socket) => socket.waitForEvent("framereceived"));
  await Promise.all([socket, page.reload()]);
  await say(page, "through the Ingress");

  // In one request, which is above the controller's default limit of 1 MiB.
  const size = 8 << 20;
  const headers = [
    `Authorization: Bearer ${token}`,
    "Tus-Resumable: 1.0.0",
    `Upload-Length: ${size}`,
    "Content-Type: application/offset+octet-stream",
  ];
  const upload = `curl -sS --fail-with-body --include --cacert tls.crt ${headers.map((header) => `-H '${header}'`).join(" ")} --data-binary @-`;
  expect(await box.shell(`head -c ${size} /dev/urandom | ${upload} ${URL}/v1/rooms/lobby/uploads`)).toContain(`upload-offset: ${size}`);

  const chat = new Chat(box.network, [URL], ca, token);
  await chat.continues();
  const pods = await release.podIds();
  await release.upgrade("image.tag=next");
  await release.rolledOut();
  expect((await release.podIds()).filter((pod) => pods.includes(pod))).toEqual([]);
  await say(page, "after the upgrade");
  await chat.finish();
  await chat.expectStored(first);
});

test("nodes get their shards, zone and memory limit from the values, and the alerts notice a node that is down", async () => {
  await defineResources(box);
  await release.install({
    shards: 12,
    spread: { replicasByZone: true },
    resources: { limits: { memory: "1Gi" } },
    // Nothing in the box enforces it, so this shows only that the API accepts it.
    networkPolicy: { enabled: true, monitoring: [{ podSelector: {} }] },
    monitoring: { serviceMonitor: true, rules: true },
  });
  const { shards, nodes } = await status(first);
  expect(shards).toHaveLength(12);
  expect(nodes.map(({ zone }) => zone)).toEqual(["a", "a", "a"]);
  expect(await box.shell("kubectl logs roomkeeper-0")).toContain("storage budget memory_mib=256 ");

  const query = await startPrometheus(box, "roomkeeper");
  const cluster = `${await release.get("statefulset/roomkeeper", ".metadata.namespace")}/roomkeeper`;
  const targets = [0, 1, 2].map((ordinal) => ({ job: "roomkeeper", cluster, instance: `roomkeeper-${ordinal}` }));
  await expect
    .poll(() => query("roomkeeper_ready == 1"))
    .toEqual(expect.arrayContaining(targets.map((target) => expect.objectContaining(target))));
  expect(await query("up")).toHaveLength(3);

  // Frozen, because a node that announces its stop raises no alert. Its liveness probe then restarts it.
  const container = (await release.get("pod/roomkeeper-1", ".status.containerStatuses[0].containerID")).replace("containerd://", "");
  await box.shell(`ctr --namespace k8s.io tasks kill --signal SIGSTOP ${container}`);
  await expect.poll(() => query('ALERTS{alertname="RoomkeeperNodeDown"}')).toMatchObject([targets[1]]);
  await expect.poll(() => release.get("pod/roomkeeper-1", ".status.containerStatuses[0].restartCount"), { timeout: 600_000 }).toBe("1");
  await release.rolledOut();
});
