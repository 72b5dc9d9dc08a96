/** `room.showFile` with Chromium's player. The test serves the links, so it decides when one expires. Needs `npm run build`. */
import { expect, it, onTestFinished } from "vitest";
import { Pages } from "./support/browser.js";
import { hex } from "./support/photos.js";

/** 2,097 seconds of silence, as WAV. */
const RECORDING = Buffer.concat([
  hex("52494646 24000001 57415645 666d7420 10000000 0100 0100 401f0000 401f0000 0100 0800 64617461 00000001"),
  Buffer.alloc(2 ** 24, 128),
]);

it("a player keeps its position, speed and pause across expired links and an outage", async () => {
  const pages = await Pages.open();
  onTestFinished(() => pages.close());
  const page = await pages.tab(await pages.person(), { url: "http://127.0.0.1:9", user: "ann", room: "a", connect: false });
  let ticket = 0;
  let outages = 0;
  await page.exposeFunction("link", () => `/talk?${outages-- > 0 ? "down" : ticket}`);
  await page.route(/talk/, (route) => {
    if (!route.request().url().endsWith(`?${ticket}`)) return route.fulfill({ status: 401 });
    const start = Number(/\d+/.exec(route.request().headers()["range"]!));
    const body = RECORDING.subarray(start, start + 2 ** 19);
    const headers = { "Accept-Ranges": "bytes", "Content-Range": `bytes ${start}-${start + body.length - 1}/${RECORDING.length}` };
    return route.fulfill({ status: 206, contentType: "audio/wav", headers, body });
  });
  await page.evaluate(`import("/web/show.js").then(({ show }) => {
    show(document.body.appendChild(new Audio()), { find: link, forget() {}, onReconnect: () => () => {} });
  })`);
  const player = page.locator("audio[src]");
  const state = () =>
    player.evaluate(({ src, currentTime, playbackRate, paused, readyState, seeking }: HTMLAudioElement) => ({
      ticket: Number(src.split("?")[1]),
      minute: Math.floor(currentTime / 60),
      playbackRate,
      paused,
      isReady: readyState > 2 && !seeking,
    }));
  const seekAfterExpiry = async (minute: number, paused: boolean) => {
    ticket++;
    await player.evaluate((audio: HTMLAudioElement, second) => (audio.currentTime = second), minute * 60);
    await expect.poll(state).toEqual({ ticket, minute, playbackRate: 0.5, paused, isReady: true });
  };
  await player.evaluate((audio: HTMLAudioElement) => Object.assign(audio, { playbackRate: 0.5, autoplay: true }).play());
  await seekAfterExpiry(30, false);
  outages = 2;
  await seekAfterExpiry(20, false);
  await player.evaluate((audio: HTMLAudioElement) => audio.pause());
  await seekAfterExpiry(10, true);
});
