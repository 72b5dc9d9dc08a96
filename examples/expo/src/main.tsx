import { registerRootComponent } from "expo";

import { App } from "./app";
import { client } from "./client";
import { startPush } from "./push";

registerRootComponent(() => <App client={client} startPush={startPush} />);
