/** Runs before React Native's polyfills. */
import { runEventLoop } from "./bridge.js";
import { completeEngine } from "./engine.js";
import { installExpoModules } from "./expo.js";
import { installReactNative } from "./react-native.js";

completeEngine();
installReactNative();
installExpoModules();
Object.assign(globalThis, { runEventLoop });
