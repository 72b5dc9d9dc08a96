/** Pages in Chromium write and read under seeded faults. docs/testing.md describes the run and its variables. */
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../../tools/launcher.js";
import { parseDuration } from "../support/duration.js";
import { launchChromium } from "../support/launch.js";
import { PREVIOUS_BUNDLE } from "../support/previous-release.js";
import { Site } from "../support/site.js";
import { token } from "../support/tokens.js";
import { countOutcomes, findUnexercised } from "./checker.js";
import { Cluster } from "./cluster.js";
import { Device, ROOMS } from "./device.js";
import type { Chat, ChatOptions } from "./page.js";
import { planOpening, planRound, type Round, TABS, USERS, without } from "./plan.js";
import { TcpProxy } from "./proxy.js";
import { Random } from "./random.js";
import { Recorder } from "./recorder.js";
import { Run } from "./run.js";
import { Tab } from "./tab.js";

const { TEST_SEED, BROWSERS_DURATION = "0s", BROWSERS_WITHOUT = "" } = process.env;
const DURATION_MS = parseDuration(BROWSERS_DURATION);
/** Only ends a run that hangs outside the waits, which have their own limit. */
const RUN_MS_MAX = DURATION_MS + parseDuration("20m");
const FOLDER = new URL(`../../../../chaos-runs/browsers-${DURATION_MS === 0 ? "short" : "soak"}-${TEST_SEED}`, import.meta.url);
/** This user's device runs the previous release's SDK. */
const RELEASED_USER = "bob";

async function startCluster(recorder: Recorder): Promise<Cluster> {
  const cluster = new Cluster(await freePorts(), recorder.folder);
  onTestFinished(() => cluster.close());
  await cluster.start();
  const body = JSON.stringify({ if_missing: true, members: USERS.map((user) => ({ user })) });
  for (const room of ROOMS) {
    const created = await cluster.nodes[0]!.request(`/v1/rooms/${room}`, { method: "PUT", body });
    recorder.note("run", `created ${room}: ${created}`);
  }
  return cluster;
}

async function openDevices({ nodes }: Cluster, recorder: Recorder): Promise<Device[]> {
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const open = async (user: string, index: number): Promise<Device> => {
    const sdk = user === RELEASED_USER ? PREVIOUS_BUNDLE : undefined;
    const site = await Site.serve<ChatOptions, Chat>(new URL("page.ts", import.meta.url), sdk);
    onTestFinished(() => site.close());
    const proxies = nodes.map(({ port }) => new TcpProxy(port));
    for (const proxy of proxies) {
      await proxy.open();
      onTestFinished(() => proxy.close());
    }
    const addresses = proxies.map(({ port }) => `http://127.0.0.1:${port}`);
    // Each device begins at another node.
    const urls = [...addresses.slice(index), ...addresses.slice(0, index)];
    const nodeNames = Object.fromEntries(addresses.map((url, at) => [url, nodes[at]!.name]));
    const options = { user, urls, nodeNames, rooms: ROOMS, token: token(user, RUN_MS_MAX / 1_000) };
    const profile = await browser.newContext();
    profile.setDefaultTimeout(0);
    const tabs = TABS[user]!.map(
      (transports, at) => new Tab(profile, site, recorder, { ...options, transports, page: `${user}${at + 1}` }),
    );
    for (const tab of tabs) await tab.load();
    return new Device(user, tabs, proxies, new Random(`${TEST_SEED} ${user}`), recorder);
  };
  return Promise.all(USERS.map(open));
}

test("pages keep the invariants and make progress under faults", { timeout: RUN_MS_MAX }, async () => {
  const recorder = new Recorder(fileURLToPath(FOLDER));
  onTestFinished(() => recorder.saveHistory());
  const cluster = await startCluster(recorder);
  const run = new Run(cluster, await openDevices(cluster, recorder), recorder);
  const random = new Random(`${TEST_SEED} faults`);
  const play = (round: Round) => run.play(without(BROWSERS_WITHOUT.split(","), round));
  const deadline = performance.now() + DURATION_MS;
  try {
    await run.requireConvergence();
    for (const round of planOpening(random)) expect(await play(round), "faults without an effect").toEqual([]);
    while (performance.now() < deadline) await play(planRound(random));
  } catch (error) {
    recorder.note("run", String(error));
    recorder.announce(["The pages at the failure:", ...run.describePages()].join("\n  "));
    recorder.announce(`See ${recorder.folder}. Repeat the run with: make soak-browsers DURATION=${BROWSERS_DURATION} SEED=${TEST_SEED}`);
    throw error;
  }
  recorder.announce(JSON.stringify(countOutcomes(recorder.history)));
  expect(findUnexercised(recorder.history)).toEqual([]);
});
