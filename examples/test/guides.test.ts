/** Follows the guides quickstart, push, messenger and marketplace as printed, on other ports. It needs the registries of npm and PyPI. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, BrowserContextOptions, Dialog, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished, test } from "vitest";
import { startPushService } from "../../clients/backend/test/push/push-service.js";
import { picture } from "../../clients/console/test/chromium.js";
import { launchChromium } from "../../clients/typescript/test/support/launch.js";
import { Guide } from "./support/guide.js";
import { splitBlocks } from "./support/markdown.js";
import { PATIENCE_MS, repository } from "./support/program.js";
import { deliver, replaceSubscription, shownTitles, tap } from "./support/push.js";
import { act, message } from "./team-chat/pages.js";

let browser: Browser;

beforeAll(async () => {
  browser = await launchChromium();
});
afterAll(() => browser.close());

async function open(address: string, options: BrowserContextOptions = {}): Promise<Page> {
  const page = await browser.newPage(options);
  page.setDefaultTimeout(PATIENCE_MS);
  page.on("pageerror", (error) => expect.soft(error).toBeUndefined());
  onTestFinished(() => page.close());
  // A module that does not load raises no page error.
  const failures: string[] = [];
  page.on("requestfailed", (request) => failures.push(`${request.url()}: ${request.failure()?.errorText}`));
  page.on("response", (response) => {
    if (response.status() >= 400) failures.push(`${response.url()}: ${response.status()}`);
  });
  onTestFailed(() => console.error("Failed requests:", failures));
  await page.goto(address);
  return page;
}

const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name });
const field = (page: Page) => page.getByPlaceholder(/^Message /);

async function say(page: Page, text: string): Promise<void> {
  await field(page).pressSequentially(text);
  await field(page).press("Enter");
}

/** Clicks a button, confirms any question, and returns the text of the alert that follows. */
async function alertAfter(page: Page, name: string): Promise<string> {
  const accept = (dialog: Dialog) => dialog.accept();
  page.on("dialog", accept);
  // The backend tries the cluster for 30 s.
  const alert = page.waitForEvent("dialog", { predicate: (dialog) => dialog.type() === "alert", timeout: 30_000 + PATIENCE_MS });
  await button(page, name).click();
  const text = (await alert).message();
  page.off("dialog", accept);
  return text;
}

async function chooseAction(page: Page, text: string, action: string): Promise<void> {
  const message = page.getByRole("article").filter({ hasText: text });
  await message.hover();
  await message.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("menuitem", { name: action }).click();
}

test.each(["Vite", "Next.js"])("the quickstart with %s", { timeout: 900_000 }, async (framework) => {
  const guide = await Guide.open("docs/quickstart.md");
  const project = join(guide.checkout, "../tutoring");
  await guide.install(guide.commands("Install").join(""), guide.checkout);
  const startCluster = () => guide.start(guide.commands("Start the cluster").join(""), project);
  const cluster = startCluster();
  await cluster.says(/Ready: /);
  const section = `Run it with ${framework}`;
  for (const heading of ["Write the backend", "Write the page", section]) guide.saveFiles(heading, project);
  const [build, serve] = guide.commands(section);
  await guide.install(build!, project);
  const site = guide.start(serve!, project);
  const address = await site.says(/Local: +(http:[/\d.:]+\d)/);
  for (const [route, status] of Object.entries({ session: 401, unread: 400 })) {
    expect((await fetch(`${address}/api/${route}`, { method: "POST" })).status).toBe(status);
  }
  async function signIn(name: string, link: string, options?: BrowserContextOptions): Promise<Page> {
    const page = await open(link, options);
    await page.getByLabel("Mail address").fill(`${name}@example.com`);
    await page.getByLabel("Password").fill("secret");
    await button(page, "Sign in").click();
    return page;
  }

  const ann = await signIn("ann", address);
  await button(ann, "Write to Bob").click();
  await field(ann).pressSequentially("@");
  await ann.getByRole("option", { name: "Bob" }).click();
  await ann.locator("input[type=file]").setInputFiles(join(repository, "docs/console.png"));
  await button(ann, "Remove console.png").waitFor();
  await say(ann, "is my homework right?");
  const link = await site.says(/to: 'bob@example.com'.*@Bob is my homework right\?.*Answer at ([^']+)'/s);

  const bob = await signIn("bob", address);
  await bob.getByTitle("Unread mentions").waitFor();
  await bob.goto(link);
  const photo = bob.getByRole("article").getByRole("img", { name: "console.png" });
  await expect.poll(() => photo.evaluate((image: HTMLImageElement) => image.naturalWidth)).toBeGreaterThan(0);
  await ann.getByText("Seen", { exact: true }).waitFor();
  await bob.getByRole("searchbox").fill("homework");
  await bob.locator("mark", { hasText: "homework" }).waitFor();
  const cy = await signIn("cy", link);
  await cy.getByText("You are not a member").waitFor();

  // The site outlasts the cluster, whose second start keeps its key and its messages.
  await cluster.stop();
  expect(await alertAfter(bob, "Write to Cy")).toContain("Please try again.");
  await startCluster().says(/Ready: /);
  await say(bob, "Yes, well done");
  await ann.getByRole("article").getByText("well done").waitFor();
  await picture(ann, `quickstart-${framework}`);

  await button(bob, "Sign out").click();
  await bob.getByLabel("Mail address").waitFor();

  // The guide to pushes continues here. Its backend accepts only the push service of this test.
  await Promise.all([site.stop(), ann.close(), bob.close(), cy.close()]);
  const service = await startPushService();
  const pushGuide = readFileSync(join(repository, "docs/push.md"), "utf8");
  expect(pushGuide.match(/^\+/gm)!.length).toBeLessThanOrEqual(15);
  guide.applyDiffs(pushGuide.replace("webPush: { contact:", `webPush: { services: ["${service.origin}"], contact:`), project);
  const installation = splitBlocks(pushGuide).blocks.find(({ info }) => info === "sh")!;
  await guide.install([...installation.lines.map(({ text }) => text), build].join("\n"), project);
  await guide.start(serve!, project).says(/Local: /);
  const phone = await signIn("bob", address, { permissions: ["notifications"] });
  await button(phone, "Notify me").waitFor();
  await replaceSubscription(phone, service.deviceOf("bob"));
  const registered = phone.waitForResponse(/api\/device/);
  await button(phone, "Notify me").click();
  expect((await registered).status()).toBe(200);
  await say(await signIn("ann", link), "Until tomorrow");
  await expect.poll(() => service.received, { timeout: 180_000 }).toMatchObject([{ content: { body: "Until tomorrow", badge: 1 } }]);
  await deliver(phone, service.received[0]!.content);
  await expect.poll(() => shownTitles(phone)).toEqual(["Ann"]);
  await tap(phone);
  await message(phone, "Until tomorrow").and(phone.locator("[aria-current=true]")).waitFor();
});

test("the community's messenger", { timeout: 900_000 }, async () => {
  const guide = await Guide.open("docs/messenger.md");
  const project = join(guide.checkout, "../community");
  await guide.install(guide.commands("Install").join(""), guide.checkout);
  const startCluster = () => guide.start(guide.commands("Start the cluster").join(""), project);
  const cluster = startCluster();
  await cluster.says(/Ready: /);
  for (const heading of ["Write the backend", "Write the page"]) guide.saveFiles(heading, project);
  const [build, serve] = guide.commands("Run it");
  await guide.install(build!, project);
  const site = guide.start(serve!, project);
  const address = await site.says(/Local: +(http:[/\d.:]+\d)/);
  async function signIn(name: string): Promise<Page> {
    const page = await open(address);
    await page.getByLabel("Name").fill(name);
    await page.getByLabel("Passwort").fill("secret");
    await button(page, "Anmelden").click();
    return page;
  }
  const headers = { "Content-Type": "application/json" };
  expect((await fetch(`${address}/api/sign-in`, { method: "POST", headers })).status).toBe(500);

  const anna = await signIn("anna");
  await button(anna, "Neue Unterhaltung").click();
  for (const name of ["Ben", "Cem"]) await anna.getByRole("checkbox", { name }).check();
  await anna.getByLabel("Gruppenname").fill("Lauftreff");
  await button(anna, "Gruppe erstellen").click();
  await anna.getByRole("listitem").getByRole("button", { name: "Optionen" }).click();
  await anna.getByRole("menuitem", { name: "Anheften" }).click();
  await anna.getByRole("img", { name: "Angeheftet" }).waitFor();

  const ben = await signIn("ben");
  await button(ben, "Lauftreff").click();
  await ben.getByRole("textbox").fill("Billige Uhren");
  await ben.keyboard.press("Enter");
  async function moderate(action: string): Promise<void> {
    await act(anna, "Billige Uhren", "Weitere Aktionen");
    await anna.getByRole("menuitem", { name: action }).click();
    await anna.getByRole("dialog").getByRole("button", { name: action }).click();
    await anna.getByRole("dialog").waitFor({ state: "detached" });
  }
  await moderate("Melden");
  await site.says(/Anna Berger reports Ben Okafor: "Billige Uhren"/);
  await moderate("blockieren");
  await expect.poll(() => anna.getByText("Billige Uhren").count()).toBe(0);
  await site.says(/push to Cem Yıldız: Billige Uhren/);

  // A deletion that has failed can be repeated.
  await cluster.stop();
  expect(await alertAfter(anna, "Konto löschen")).toContain("Bitte versuche es erneut.");
  await startCluster().says(/Ready: /);
  anna.once("dialog", (dialog) => dialog.accept());
  await button(anna, "Konto löschen").click();
  await button(anna, "Anmelden").waitFor();
  await ben.getByText("hat die Gruppe verlassen").waitFor();
  await button(ben, "Gruppeninfo").click();
  await ben.getByText("Du · Admin").waitFor();
  await ben.keyboard.press("Escape");
  await button(ben, "Abmelden").click();
  await button(ben, "Anmelden").waitFor();
});

test("the marketplace", { timeout: 900_000 }, async () => {
  const guide = await Guide.open("docs/marketplace.md");
  const activate = "source venv/bin/activate\n";
  await guide.install(`python3 -m venv venv\n${activate}${guide.commands("Install").join("")}`, guide.checkout);
  const port = guide.sandbox.toReal("7790");
  // The reader waits between the two blocks.
  const commands = guide.commands("Run it").join("read -r\n").replaceAll(":8000", `:${port}`);
  const terminal = guide.start(activate + commands, guide.checkout, { UVICORN_PORT: port });
  await terminal.says(/Ready: /);
  terminal.write("");
  const address = await terminal.says(/Uvicorn running on (\S+)/);
  async function signIn(name: string): Promise<Page> {
    const page = await open(address);
    await page.getByLabel("Name").fill(name);
    await page.getByLabel("Password").fill(`${name}-secret`);
    await button(page, "Sign in").click();
    return page;
  }
  const ann = await signIn("ann");
  const bob = await signIn("bob");
  const mia = await signIn("mia");

  await button(ann, "Ask").click();
  await say(ann, "Is it for sale?");
  await terminal.says(/mail to bob@example.com.*Is it for sale\?/);
  await button(bob, "Red bicycle").click();
  await ann.getByText("Seen", { exact: true }).waitFor();

  await say(ann, "By gift card?");
  await ann.getByText("Please keep payments on the marketplace.").waitFor();

  bob.once("dialog", (dialog) => dialog.accept("Spam"));
  await chooseAction(bob, "Is it for sale?", "Report");
  await bob.getByText("The moderators have your report.").waitFor();
  await chooseAction(ann, "Is it for sale?", "Delete");
  await ann.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await bob.getByRole("article").getByText("Is it for sale?").waitFor({ state: "detached" });
  expect(await bob.getByText("gift card").count()).toBe(0);
  await button(mia, "Refresh").click();
  await mia.getByText("Is it for sale?").waitFor();
  await button(mia, "Mute for 10 min").click();
  await ann.getByText("You cannot write here until").waitFor();

  await say(bob, "It is sold.");
  await ann.getByRole("article").getByText("It is sold.").waitFor();
  await picture(ann, "market");

  // A refused edit keeps its text.
  await act(bob, "It is sold.", "Edit");
  await bob.getByLabel("Edit message").fill("Pay by gift card.");
  await button(bob, "Save").click();
  await message(bob, "It is sold.").getByRole("alert").waitFor();
  await act(bob, "It is sold.", "Edit");
  expect(await bob.getByLabel("Edit message").inputValue()).toBe("Pay by gift card.");

  // A phone's keyboard leaves this much of the screen.
  await bob.setViewportSize({ width: 375, height: 370 });
  await expect.poll(async () => (await bob.getByRole("log").boundingBox())!.height).toBeGreaterThan(150);

  await button(ann, "Block").click();
  await button(ann, "Unblock").waitFor();
  await field(bob).waitFor({ state: "detached" });
});
