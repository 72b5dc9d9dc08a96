import { createClient } from "@roomkeeper/client/native";

// `roomkeeper dev` accepts any user name. A real app passes `token` instead.
export const user = process.env.EXPO_PUBLIC_ROOMKEEPER_USER ?? "ann";

export const client = createClient({
  url: process.env.EXPO_PUBLIC_ROOMKEEPER_URL ?? "http://127.0.0.1:7700",
  user,
});
