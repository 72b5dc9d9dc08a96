import { createClient } from "@roomkeeper/client";

export const user = new URLSearchParams(location.search).get("user") ?? "ann";

export const client = createClient({ url: "http://127.0.0.1:7700", user });
