/** `@roomkeeper/client/push`: notifications in browsers. */
export {
  canPush,
  disablePush,
  enablePush,
  listNotifications,
  type PushOptions,
  resumePush,
  type ShownNotification,
} from "./browser/push/page.js";
