/** Plays rounds: inject faults, require progress while they last, heal them, require convergence. */
import { setTimeout as sleep } from "node:timers/promises";
import { findDifferences, findUndelivered, findViolations } from "./checker.js";
import type { Cluster } from "./cluster.js";
import { type Device, ROOMS } from "./device.js";
import { type ActiveFault, FAULTS, type Target } from "./faults.js";
import { fileContent, type Written } from "./history.js";
import { type PlannedFault, type Round, USERS } from "./plan.js";
import type { Recorder } from "./recorder.js";
import { failIfAny, waitFor } from "./wait.js";

export class Run {
  readonly #checkedFiles = new Set<string>();
  #rounds = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly devices: readonly Device[],
    private readonly recorder: Recorder,
  ) {}

  /** Returns the network faults that held no data back. */
  async play({ faults, actions, healAfterMs }: Round): Promise<PlannedFault[]> {
    const { history } = this.recorder;
    if (faults.length === 0) return [];
    const targets = await Promise.all(faults.map((fault) => this.#aim(fault)));
    const names = targets.map(({ tab, node }, at) => `${faults[at]!.name} (${tab.name} at ${node.name})`).join(", ");
    this.recorder.announce(`round ${++this.#rounds}: ${names}`);

    await this.#everyUser((device) => device.revise());
    const active: ActiveFault[] = [];
    for (const [at, target] of targets.entries()) {
      // A fault should interrupt work.
      await target.device.actAtRandom();
      active.push(await FAULTS[faults[at]!.name](target));
      this.recorder.note("run", `injected: ${faults[at]!.name}`);
    }

    const injectedAt = performance.now();
    const first = history.written.length;
    await this.#everyUser((device) => device.writeBurst());
    await this.#everyUser((device) => device.sendProbes());
    if (healAfterMs === undefined) await this.#requireProgress(names, history.written.slice(first), actions);
    else await sleep(healAfterMs);
    this.recorder.announce(`  ${healAfterMs === undefined ? "progress" : "healed early,"} after ${secondsSince(injectedAt)}`);

    const healedAt = performance.now();
    for (const { heal } of active) await heal();
    await this.#everyUser((device) => device.actAtRandom());
    await this.requireConvergence();
    this.recorder.announce(`  convergence after ${secondsSince(healedAt)}`);
    return faults.filter((_, at) => active[at]!.impairment?.hits === 0);
  }

  async requireConvergence(): Promise<void> {
    const { history } = this.recorder;
    await this.cluster.waitUntilReady();
    await waitFor("convergence", async () => {
      await this.#observe();
      history.logs = Object.fromEntries(await Promise.all(ROOMS.map(async (room) => [room, await this.#reader.readLog(room)])));
      failIfAny("an invariant is violated", findViolations(history));
      return findDifferences(history, USERS);
    });
    await this.#checkFiles();
  }

  /** Describes the connection, the rooms and the outbox of each running page. */
  describePages(): string[] {
    return this.recorder.history.views.map(({ page, connection, rooms, outbox }) => {
      const statuses = rooms.map(({ room, status }) => `${room} ${status}`).join(", ");
      return `${page}: ${connection}; ${statuses}; ${outbox.length} unsent${outbox[0] ? `, first: ${outbox[0].description}` : ""}`;
    });
  }

  async #requireProgress(faults: string, messages: readonly Written[], actions: number): Promise<void> {
    let actionsLeft = actions;
    await waitFor(`progress during ${faults}`, async () => {
      // The users then rest, because a new action could revive an outbox that is stuck.
      if (actionsLeft-- > 0) await this.#everyUser((device) => device.actAtRandom());
      await this.#observe();
      return findUndelivered(this.recorder.history, messages);
    });
  }

  async #observe(): Promise<void> {
    const running = this.devices.flatMap(({ tabs }) => tabs).filter(({ isRunning }) => isRunning);
    this.recorder.history.views = await Promise.all(running.map((tab) => tab.observe()));
    failIfAny("a page has failed", this.recorder.pageErrors);
  }

  async #checkFiles(): Promise<void> {
    const { written, logs } = this.recorder.history;
    for (const { id, room, text, fileBytes } of written) {
      if (fileBytes === undefined || this.#checkedFiles.has(id)) continue;
      this.#checkedFiles.add(id);
      for (const file of logs[room]!.find((item) => item.id === id)?.files ?? []) {
        const content = await this.#reader.request(`/v1/rooms/${room}/files/${file.id}`);
        if (content !== fileContent(text, fileBytes)) throw new Error(`file: the file of ${text} has other bytes than were sent`);
      }
    }
  }

  /** The nodes answer the checker in turns. */
  get #reader() {
    return this.cluster.nodes[this.#rounds % this.cluster.nodes.length]!;
  }

  async #aim(fault: PlannedFault): Promise<Target> {
    const device = this.devices.find(({ user }) => user === fault.user)!;
    const tab = fault.tab === "sender" ? await device.findSender() : device.tabs[fault.tab]!;
    const index = await device.findNode(tab);
    return { cluster: this.cluster, device, tab, node: this.cluster.nodes[index]!, proxy: device.proxies[index]! };
  }

  async #everyUser(act: (device: Device) => Promise<void>): Promise<void> {
    await Promise.all(this.devices.map(act));
  }
}

function secondsSince(start: number): string {
  return `${((performance.now() - start) / 1_000).toFixed(1)} s`;
}
