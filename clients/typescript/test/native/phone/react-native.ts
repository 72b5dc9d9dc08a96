/** The native half of React Native: timers, modules, and a screen that is only a tree of views. */
import { blocking, clearTimeout, deferred, listeners, queueMicrotask, report, setTimeout } from "./bridge.js";

export interface View {
  readonly name: string;
  readonly props: Record<string, unknown>;
  readonly children: View[];
  /** React's record of the view, which has its event handlers. */
  readonly fiber: { readonly stateNode: { readonly canonical?: { readonly currentProps: Record<string, unknown> } } };
}

declare global {
  /** The views that React has last committed. */
  var screenViews: View[];
  var __rctDeviceEventEmitter: { emit: (name: string, payload: object) => void };
  var HermesInternal: { enablePromiseRejectionTracker: (options: object) => void };
}

interface BlobRange {
  readonly blobId: string;
  readonly offset: number;
  readonly size: number;
}

/** Each `Blob` of the tests is one string of ASCII. */
const blobs = new Map<string, string>();
const WARNING = 2;
const DISPLAY = { width: 390, height: 844, scale: 3, fontScale: 1 };

function nativeModule(constants: object = {}, functions: object = {}): object {
  return { getConstants: () => constants, addListener: () => {}, removeListeners: () => {}, ...functions };
}

const MODULES = {
  AppState: nativeModule({ initialAppState: "active" }, { getCurrentAppState: () => {} }),
  BlobModule: nativeModule({}, { createFromParts: ([part]: { data: string }[], id: string) => blobs.set(id, part!.data) }),
  DeviceInfo: nativeModule({ Dimensions: { window: DISPLAY, screen: DISPLAY } }),
  ExceptionsManager: nativeModule({}, { reportException: ({ message }: Error) => report(message) }),
  FileReaderModule: {
    readAsDataURL: async ({ blobId, offset, size }: BlobRange) => `data:;base64,${btoa(blobs.get(blobId)!.slice(offset, offset + size))}`,
  },
  ImageLoader: nativeModule(),
  KeyboardObserver: nativeModule(),
  NativeDOMCxx: { linkRootNode: () => ({}) },
  NativeMicrotasksCxx: { queueMicrotask },
  NativePerformanceCxx: { now: Date.now },
  // Each flag keeps its default.
  NativeReactNativeFeatureFlagsCxx: new Proxy({}, { get: () => () => undefined }),
  PlatformConstants: nativeModule({ Version: 35, reactNativeVersion: {} }),
  SourceCode: nativeModule({ scriptURL: "" }),
  StatusBarManager: nativeModule(),
  WebSocketModule: nativeModule(
    {},
    {
      connect: (url: string, protocols: string[], _: unknown, id: number) => blocking.network.connect(id, url, protocols),
      send: (text: string, id: number) => deferred.network.send(id, text),
      close: (code: number, _: string, id: number) => deferred.network.close(id, code),
    },
  ),
};

const FABRIC = {
  createNode: (_: number, name: string, __: number, props: View["props"], fiber: View["fiber"]) => ({ name, props, fiber, children: [] }),
  cloneNodeWithNewChildren: (view: View) => ({ ...view, children: [] }),
  cloneNodeWithNewProps: (view: View, props: object) => ({ ...view, props: { ...view.props, ...props } }),
  cloneNodeWithNewChildrenAndProps: (view: View, props: object) => ({ ...view, props: { ...view.props, ...props }, children: [] }),
  appendChild: (parent: View, child: View) => parent.children.push(child),
  createChildSet: () => [],
  appendChildToSet: (views: View[], child: View) => views.push(child),
  completeRoot: (_: number, views: View[]) => Object.assign(globalThis, { screenViews: views }),
  registerEventHandler: () => {},
  dispatchCommand: () => {},
};

export function installReactNative(): void {
  Object.assign(globalThis, {
    RN$Bridgeless: true,
    RN$registerCallableModule: () => {},
    __nativeComponentRegistry__hasComponent: () => true,
    nativeModuleProxy: MODULES,
    nativeFabricUIManager: FABRIC,
    nativeLoggingHook: (text: string, level: number) => level >= WARNING && report(text),
    screenViews: [],
    setTimeout,
    clearTimeout,
    requestAnimationFrame: setTimeout,
    cancelAnimationFrame: clearTimeout,
    // This Hermes runs its promises with it.
    setImmediate: queueMicrotask,
  });
  listeners.push((name, payload) => __rctDeviceEventEmitter.emit(name, payload));
  HermesInternal.enablePromiseRejectionTracker({ allRejections: true, onUnhandled: (_: number, error: unknown) => report(error) });
}
