/** An inbox and a group's conversation, for pictures of the chat. */
import { writeFileSync } from "node:fs";
import { message, say } from "../../../examples/test/team-chat/pages.js";
import { BOB, call, create, open, post } from "./harness.js";

/** Runs in the page. */
function paintLake(): string {
  const canvas = Object.assign(document.createElement("canvas"), { width: 1200, height: 720 });
  const context = canvas.getContext("2d");
  const sky = context.createLinearGradient(0, 0, 0, 480);
  for (const [index, color] of ["#5b7fd6", "#f0a6a0", "#ffe0a3"].entries()) sky.addColorStop(index / 2, color);
  const shapes = [
    [sky, "M0 0h1200v480H0z"],
    ["#fff6dd", "M700 330a70 70 0 1 1 0 1z"],
    ["#8a79b8", "M0 480V330l170-130 150 120 130-70 240 190 250-170 260 150v60z"],
    ["#4c4f8f", "M0 480V400l120-60 300 140h380l270-130 130 50v80z"],
  ];
  function paint() {
    for (const [fill, path] of shapes) {
      context.fillStyle = fill;
      context.fill(new Path2D(path));
    }
  }
  paint();
  context.setTransform(1, 0, 0, -0.5, 0, 720);
  context.filter = "blur(4px) brightness(0.85)";
  paint();
  return canvas.toDataURL("image/jpeg").split(",")[1];
}

const reactTo = (user, room, ref, emoji) => post(user, room, { type: "react", emoji, isOn: true }, { ref, unread: false });

/** Returns the group's name. Ann has read it. */
export async function setScene(): Promise<string> {
  const others = [
    ["scene:books", { title: "Book club" }, [BOB, "mia"], "mia", "Chapter nine changes everything"],
    ["scene:noor", { direct: true }, ["noor"], "noor", "شكرًا، أراك غدًا"],
    ["scene:bob", { direct: true }, [BOB], "ann", "Thanks for the map!"],
    ["scene:mia", { direct: true }, ["mia"], "mia", "Coffee on Thursday? ☕"],
  ] as const;
  for (const [room, meta, members, from, text] of others) {
    await create(room, meta, [...members]);
    await post(from, room, text);
  }
  const room = "scene:hike";
  await create(room, { title: "Saturday hike", topic: "Lake trail, 12 km" }, [BOB, "mia", "noor"]);
  const bob = await open(BOB, room);
  await bob
    .locator("input[type=file]")
    .setInputFiles({ name: "lake.jpg", mimeType: "image/jpeg", buffer: Buffer.from(await bob.evaluate(paintLake), "base64") });
  await say(bob, "This is the view at sunrise");
  await message(bob, "sunrise").locator("img").waitFor();
  await bob.getByText("Sent", { exact: true }).waitFor();
  const photo = (await call(BOB, "GET", `${room}/messages`)).items.find(({ files }) => files).id;
  for (const user of ["ann", "mia"]) await reactTo(user, room, photo, "😍");
  const question = await post("mia", room, "Beautiful! When do we have to leave?");
  const answer = await post("ann", room, "At half past five. I can drive", { ref: question });
  await reactTo("noor", room, answer, "🙏");
  await post("mia", room, "🥾🎉");
  await post("ann", room, "I’ll bring the coffee");
  await message(bob, "bring the coffee").waitFor();
  return room;
}

/** With SCREENSHOTS=FOLDER, keeps the README's picture: a desktop beside a phone. */
export async function keepReadmePicture(desktop, phone): Promise<void> {
  const folder = process.env["SCREENSHOTS"];
  if (!folder) return;
  const shots = [await desktop.screenshot(), await phone.screenshot()].map((png) => png.toString("base64"));
  const webp = await desktop.evaluate(async (shots) => {
    const [wide, narrow] = await Promise.all(
      shots.map(async (png) => createImageBitmap(await (await fetch(`data:image/png;base64,${png}`)).blob())),
    );
    const canvas = Object.assign(document.createElement("canvas"), { width: wide.width + narrow.width + 56, height: wide.height + 8 });
    const context = canvas.getContext("2d");
    for (const [image, left, radius] of [
      [wide, 4, 24],
      [narrow, wide.width + 52, 56],
    ]) {
      context.save();
      context.beginPath();
      context.roundRect(left, 4, image.width, image.height, radius);
      Object.assign(context, { lineWidth: 5, strokeStyle: "#8888" }).stroke();
      context.clip();
      context.drawImage(image, left, 4);
      context.restore();
    }
    return canvas.toDataURL("image/webp", 0.75).split(",")[1];
  }, shots);
  writeFileSync(`${folder}/bubbles.webp`, Buffer.from(webp, "base64"));
}
