// Sends a file, finds it by its name, and links to it. The page's parameter `url` names the node.
import { createClient } from "@roomkeeper/client";
import { RoomkeeperProvider, useFileUrl, useSearch, useWindow } from "@roomkeeper/react";
import { createElement } from "react";
import { createRoot } from "react-dom/client";

function Page() {
  const { messages, send } = useWindow("react");
  const isStored = messages.some(({ state }) => state === "stored");
  const { hits } = useSearch(isStored ? "minutes" : "", { room: "react" });
  const file = hits[0]?.message.files[0];
  const { url } = useFileUrl("react", file?.id);
  if (url !== undefined) return createElement("a", { href: url }, file.name);
  const onClick = () => send("attached", { files: [new File(["sent by React"], "minutes.txt", { type: "text/plain" })] });
  return createElement("button", { type: "button", onClick }, "Send");
}

const client = createClient({ url: new URLSearchParams(location.search).get("url"), user: "ann" });
createRoot(document.getElementById("root")).render(createElement(RoomkeeperProvider, { client }, createElement(Page)));
