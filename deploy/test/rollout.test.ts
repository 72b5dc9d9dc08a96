/** The chart's guards of a rollout, as Helm renders them, against servers on loopback that answer like nodes. */
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

import { render } from "./support/chart.js";
import { run, scratchFolder } from "./support/dist.js";

const HOSTS = ["127.0.45.1", "127.0.45.2", "127.0.45.3"] as const;
const [DOWN, SECOND, OWN] = HOSTS;
const FAULTS = ["not ready", "disconnecting", "hanging"] as const;
const scratch = scratchFolder();

const specOf = async (kind: string, ...values: string[]) => (await render(...values)).find((object) => object.kind === kind)?.spec;

/** Starts the nodes. Returns their faults, for the test to change, and the two guards. */
async function startNodes() {
  const faults = new Map<string, (typeof FAULTS)[number] | "drained">();
  let port = 0;
  for (const host of HOSTS) {
    const server = createServer((request, response) => {
      const fault = faults.get(host);
      const fails = fault === (request.url === "/routez" ? "drained" : "not ready") && request.url !== "/healthz";
      if (fault === "disconnecting") response.destroy();
      else if (fault !== "hanging") response.writeHead(fails ? 503 : 200).end();
    });
    await once(server.listen(port, host), "listening");
    onTestFinished(() => void server.close());
    port = (server.address() as AddressInfo).port;
  }
  const folder = mkdtempSync(join(scratch, "pod-"));
  writeFileSync(join(folder, "peers"), HOSTS.join());
  // Stands in for the cluster's DNS, which kubernetes.test.ts has.
  writeFileSync(join(folder, "getent"), '#!/bin/sh\n[ -n "$RESOLVED" ] && echo "$RESOLVED STREAM name"', { mode: 0o755 });
  const dns = [`PATH=${folder}:${process.env.PATH}`, "POD_HOST=own.test", `RESOLVED=${OWN}`];
  const files = [`PEERS_FILE=${folder}/peers`, `REVISION_FILE=${folder}/revision`];
  const env = [`PROBE_PORT=${port}`, `POD_IP=${OWN}`, "REPLICAS=3", ...files, ...dns];
  const [check] = (await specOf("Job")).template.spec.containers;
  const [node] = (await specOf("StatefulSet")).template.spec.containers;
  return {
    faults,
    hook: (...variables: string[]) => run("env", ...env, ...variables, ...check.command),
    probe: (...variables: string[]) => run("env", ...env, ...variables, ...node.startupProbe.exec.command),
  };
}

test.each(FAULTS)("a rollout neither begins nor continues while a node is %s", async (fault) => {
  const { faults, hook, probe } = await startNodes();
  const guards = [() => hook(`PEERS=${HOSTS}`), () => probe("POD_REVISION=new")];
  await probe("POD_REVISION=old");
  faults.set(DOWN, fault);
  await Promise.all(guards.map((guard) => expect(guard()).rejects.toThrow(`${DOWN} is down or not ready`)));
  faults.clear();
  for (const guard of guards) await guard();
});

test("a pod that restarts during an outage waits only for its own node", async () => {
  const { faults, probe } = await startNodes();
  await probe("POD_REVISION=old");
  faults.set(DOWN, "disconnecting").set(OWN, "disconnecting");
  await expect(probe("POD_REVISION=old")).rejects.toThrow();
  faults.set(OWN, "not ready");
  await probe("POD_REVISION=old");
});

test.each([`${OWN}0`, ""])("a pod does not start while DNS answers %j instead of its address", async (stale) => {
  const { probe } = await startNodes();
  await probe("POD_REVISION=old");
  await expect(probe("POD_REVISION=old", `RESOLVED=${stale}`)).rejects.toThrow(`does not resolve own.test to ${OWN}`);
});

test("an upgrade removes only the pods of drained nodes", async () => {
  const { faults, hook } = await startNodes();
  const { env } = (await specOf("Job", "replicas=1")).template.spec.containers[0];
  expect(env).toContainEqual({ name: "REPLICAS", value: "1" });
  const resize = (replicas: number) => hook(`PEERS=${HOSTS}`, `REPLICAS=${replicas}`);
  await Promise.all([resize(3), resize(5)]);
  await expect(resize(2)).rejects.toThrow(`${OWN}, which is not drained`);
  faults.set(OWN, "drained");
  await resize(2);
  await expect(resize(1)).rejects.toThrow(`${SECOND}, which is not drained`);
});

test("the guards pass before the installation, and on a volume that cannot be written", async () => {
  const { hook, probe } = await startNodes();
  await hook();
  await probe("POD_REVISION=new", `REVISION_FILE=${scratch}/missing/revision`);
});

test("a change of replicas restarts no pod", async () => {
  expect((await specOf("StatefulSet", "replicas=5")).template).toEqual((await specOf("StatefulSet")).template);
});

test("an operator can take over the rollout", async () => {
  const { updateStrategy, template } = await specOf("StatefulSet", "unguardedRollout=true", "updateStrategy=OnDelete");
  expect(updateStrategy.type).toBe("OnDelete");
  expect(template.spec.containers[0].startupProbe.httpGet.path).toBe("/healthz");
  expect(await specOf("Job", "unguardedRollout=true")).toBeUndefined();
});
