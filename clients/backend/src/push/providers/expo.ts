/** Expo's push service. It answers a push with a ticket, and learns only later from Apple or Google that a device is gone. */
import type * as Library from "expo-server-sdk";

import type { ExpoOptions } from "../types.js";
import { InvalidDeviceError, load, type Outcome, type Provider } from "./provider.js";

function outcomeOfError({ details }: Library.ExpoPushErrorReceipt): Outcome {
  // Expo's own message repeats the token.
  const reason = `Expo answered with ${details?.error ?? "an error"}`;
  if (details?.error === "DeviceNotRegistered") return { kind: "gone" };
  return details?.error === "MessageTooBig" ? { kind: "rejected", reason } : { kind: "failed", reason };
}

export async function openExpo({ accessToken }: ExpoOptions): Promise<Provider> {
  const { Expo } = await load<typeof Library>("expo-server-sdk");
  // The dispatcher bounds the requests. A push that waited inside the library could go stale.
  const expo = new Expo({ maxConcurrentRequests: Number.MAX_SAFE_INTEGER, ...(accessToken && { accessToken }) });
  return {
    canClear: true,

    parse({ provider, address, os }) {
      if (!Expo.isExpoPushToken(address)) throw new InvalidDeviceError("address: expected a token such as ExponentPushToken[…]");
      if (os !== "android" && os !== "ios") throw new InvalidDeviceError("os: expected android or ios");
      return { provider, address, os };
    },

    async send({ address, os }, { data, text, isSilent, badge, ttlSeconds }) {
      const alert: Partial<Library.ExpoPushMessage> = {
        ...text,
        priority: "high",
        // On Android, `collapseId` would be one of the four keys that Google keeps for an offline device.
        ...(os === "ios" ? { collapseId: data.tag, threadId: data.tag } : { tag: data.tag }),
        ...(isSilent ? { interruptionLevel: "passive" } : { sound: "default" }),
      };
      // One token of another project would make Expo refuse a whole batch, so each push has its own request.
      const [ticket] = await expo.sendPushNotificationsAsync([
        {
          to: address,
          data: { roomkeeper: data },
          ttl: ttlSeconds,
          ...(badge !== undefined && { badge }),
          ...(text ? alert : { _contentAvailable: true, priority: "normal" }),
        },
      ]);
      return ticket!.status === "ok" ? { kind: "pending", ticket: ticket!.id } : outcomeOfError(ticket!);
    },

    async confirm(ticket) {
      const receipt = (await expo.getPushNotificationReceiptsAsync([ticket]))[ticket];
      if (!receipt) return { kind: "pending", ticket };
      return receipt.status === "ok" ? { kind: "done" } : outcomeOfError(receipt);
    },
  };
}
