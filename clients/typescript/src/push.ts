/** `@roomkeeper/client/push`: notifications in browsers. */
export { canPush } from "./browser/push/end.js";
export {
  disablePush,
  enablePush,
  listNotifications,
  type PushOptions,
  resumePush,
  type ShownNotification,
} from "./browser/push/page.js";
