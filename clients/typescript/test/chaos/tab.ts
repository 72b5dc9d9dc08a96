/** A tab of Chromium, and the faults that a browser causes in it. */
import assert from "node:assert/strict";
import type { BrowserContext, CDPSession, Page } from "playwright-core";
import type { Remote, ScriptedPage, Site } from "../support/site.js";
import type { View } from "./history.js";
import type { Chat, ChatOptions } from "./page.js";
import type { Recorder } from "./recorder.js";
import { withTimeout } from "./wait.js";

export class Tab {
  /** False while the tab is paused, frozen, loading or closed. */
  isRunning = false;
  chat!: Remote<Chat>;
  #page: Page | undefined;
  #loads = 0;

  constructor(
    private readonly profile: BrowserContext,
    private readonly site: Site<ChatOptions, Chat>,
    private readonly recorder: Recorder,
    private readonly options: ChatOptions,
  ) {}

  /** Changes with each load. */
  get name(): string {
    return `${this.options.page}.${this.#loads}`;
  }

  /** Opens or reloads the tab. */
  async load(): Promise<void> {
    this.isRunning = false;
    this.#loads++;
    this.#page ??= await this.#open();
    const page: ScriptedPage = this.#page;
    const bounded = {
      goto: (url: string) => withTimeout(`the load of ${this.name}`, page.goto(url)),
      evaluate: (expression: string) => withTimeout(`${expression} in ${this.name}`, page.evaluate(expression)),
    };
    this.chat = await this.site.load(bounded, { ...this.options, page: this.name });
    this.isRunning = true;
  }

  async close(): Promise<void> {
    this.isRunning = false;
    await this.#page!.close();
    this.#page = undefined;
  }

  /** Reads what the tab shows, and moves the page's sightings into the history. */
  async observe(): Promise<View> {
    const { view, sightings } = await this.chat.report();
    this.recorder.history.sightings.push(...sightings);
    return view;
  }

  /** Waits for the dialog that `cause` opens. Returns the function that closes it. */
  async pause(cause: () => Promise<unknown>): Promise<() => Promise<void>> {
    this.isRunning = false;
    const [dialog] = await Promise.all([withTimeout(`the wait for a dialog in ${this.name}`, this.#page!.waitForEvent("dialog")), cause()]);
    return async () => {
      await dialog.accept();
      this.isRunning = true;
    };
  }

  /** Freezes the page, as Chromium does with background tabs. Returns the function that resumes it. */
  async freeze(): Promise<() => Promise<void>> {
    const session = playwrightSession(this.#page!);
    const freezes = await this.chat.countFreezes();
    this.isRunning = false;
    await session.send("Emulation.setFocusEmulationEnabled", { enabled: false });
    await session.send("Page.setWebLifecycleState", { state: "frozen" });
    return async () => {
      await session.send("Page.setWebLifecycleState", { state: "active" });
      await session.send("Emulation.setFocusEmulationEnabled", { enabled: true });
      assert.equal(await this.chat.countFreezes(), freezes + 1, `${this.name} did not freeze`);
      this.isRunning = true;
    };
  }

  async #open(): Promise<Page> {
    const page = await this.profile.newPage();
    const fail = (reason: string): void => {
      this.recorder.note(this.name, reason);
      this.recorder.pageErrors.push(`uncaught: ${this.name}: ${reason}`);
    };
    page.on("console", (message) => this.recorder.note(this.name, message.text()));
    page.on("pageerror", (error) => fail(error.stack || error.message));
    page.on("crash", () => fail("the page crashed"));
    return page;
  }
}

/**
 * Playwright emulates focus, which keeps a page from freezing. Only its own DevTools session can end that, and no public function returns
 * that session.
 */
function playwrightSession(page: Page): Pick<CDPSession, "send"> {
  type Internals = { _connection: { toImpl(page: Page): { delegate: { _mainFrameSession: { _client: CDPSession } } } } };
  return (page as unknown as Internals)._connection.toImpl(page).delegate._mainFrameSession._client;
}
