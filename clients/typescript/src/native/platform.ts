/** React Native with Expo's modules. They are imported statically, so Metro names a missing package before the app runs. */
import { fetch } from "expo/fetch";
import { CryptoDigestAlgorithm, digestStringAsync, getRandomValues } from "expo-crypto";
import { addNetworkStateListener, type NetworkState } from "expo-network";
import { openDatabaseAsync } from "expo-sqlite";
import { AppState } from "react-native";
import type { Fetch } from "../platform/http.js";
import type { Lifecycle, Platform } from "../platform/platform.js";
import { openChannel } from "./channel.js";
import { nativeFiles } from "./files.js";
import { FileFolder } from "./folder.js";
import { endPushesOf } from "./push.js";
import { type Location, sqliteStorage } from "./sqlite.js";

export function nativePlatform(): Platform {
  let network: NetworkState = {};
  const lifecycle: Lifecycle = {
    // iOS can end an app that is `inactive` in the app switcher.
    isHidden: () => AppState.currentState === "background" || AppState.currentState === "inactive",
    listen: (listener) => {
      const appState = AppState.addEventListener("change", () => listener({ type: "visibilitychange" }));
      const networkState = addNetworkStateListener((state) => {
        if (isSameNetwork(network, state)) return;
        network = state;
        listener({ type: state.isConnected ? "online" : "offline" });
      });
      return () => {
        appState.remove();
        networkState.remove();
      };
    },
  };
  return {
    webSocket: () => WebSocket,
    fetch: request,
    isOffline: () => network.isConnected === false,
    random: (length) => getRandomValues(new Uint8Array(length)),
    storage: (name) => sqliteStorage(name, () => locate(name)),
    channel: openChannel,
    files: nativeFiles,
    lifecycle,
    endPushesOf,
  };
}

/** Unlike React Native's `fetch`, Expo's streams responses and can refuse redirects. It ignores `cache`. */
const request: Fetch = (url, { timeoutMs, signal = timeoutMs ? AbortSignal.timeout(timeoutMs) : null, cache, headers, ...rest }) =>
  fetch(url, { ...rest, signal, headers: { ...headers, ...(cache && { "Cache-Control": cache }) } });

/** Android also sends an event when only the signal's strength changes. */
function isSameNetwork(a: NetworkState, b: NetworkState): boolean {
  return a.type === b.type && a.isConnected === b.isConnected && a.isInternetReachable === b.isInternetReachable;
}

async function locate(name: string): Promise<Location> {
  // A user's name may be too long for a file's name, or contain a slash.
  const fileName = `roomkeeper-${await digestStringAsync(CryptoDigestAlgorithm.SHA256, name)}`;
  return { database: await openDatabaseAsync(`${fileName}.db`), folder: new FileFolder(fileName) };
}
