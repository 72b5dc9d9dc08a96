import { RoomkeeperProvider } from "@roomkeeper/react";
import { createRoot } from "react-dom/client";

import { Chat } from "./chat";
import { client } from "./client";
import { Delivery } from "./delivery";
import "./style.css";

createRoot(document.getElementById("root")!).render(
  <RoomkeeperProvider client={client}>
    <Chat />
    <Delivery />
  </RoomkeeperProvider>,
);
