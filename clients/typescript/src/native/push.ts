/** `@roomkeeper/client/native/push`: notifications through Expo. The app passes the module, so this package does not depend on it. */

/** What `@roomkeeper/backend/push` sends. */
interface PushData extends NotificationPlace {
  type: "unread" | "cleared";
  user: string;
  life: string;
  tag: string;
  offset: number;
}

export interface NotificationPlace {
  room: string;
  /** The id of the message. */
  message: string;
  /** The id of the message that it replies to. */
  thread?: string | undefined;
}

interface ExpoNotification {
  request: { identifier: string; content: { data?: Record<string, unknown> } };
}

type Behavior = Record<"shouldShowBanner" | "shouldShowList" | "shouldPlaySound" | "shouldSetBadge", boolean>;

/** The part of `expo-notifications` that is used. */
export interface Notifications {
  requestPermissionsAsync(): Promise<{ granted: boolean }>;
  getDevicePushTokenAsync(): Promise<{ type: string }>;
  getExpoPushTokenAsync(): Promise<{ data: string }>;
  unregisterForNotificationsAsync(): Promise<void>;
  setNotificationHandler(handler: { handleNotification(notification: ExpoNotification): Promise<Behavior> }): void;
  addNotificationResponseReceivedListener(listener: (response: { notification: ExpoNotification }) => void): { remove(): void };
  getLastNotificationResponse(): { notification: ExpoNotification } | null;
  clearLastNotificationResponse(): void;
  getPresentedNotificationsAsync(): Promise<ExpoNotification[]>;
  dismissNotificationAsync(identifier: string): Promise<void>;
  setBadgeCountAsync(count: number): Promise<unknown>;
}

export interface PushOptions {
  /** `import * as notifications from "expo-notifications"` */
  notifications: Notifications;
  /** The signed-in user. */
  user: string;
  /** Sends the device to the backend's `push.register`, and throws if that fails. */
  register(device: object): Promise<unknown>;
  /** The same for `push.unregister`. */
  unregister(device: object): Promise<unknown>;
  /** Called for each tap, also for the one that started the app. */
  onOpen(place: NotificationPlace): void;
}

interface Session {
  user: string;
  taps: { remove(): void };
  /** Set once the device is registered. */
  unregister?: () => Promise<unknown>;
}

let session: Session | undefined;

const dataOf = ({ request }: ExpoNotification): PushData | undefined => request.content.data?.["roomkeeper"] as PushData | undefined;

/** Asks for permission, registers this device, and follows taps. Call it at each start with a user. Returns false if they refuse. */
export async function enablePush({ notifications, user, register, unregister, onOpen }: PushOptions): Promise<boolean> {
  function open(response: { notification: ExpoNotification } | null): void {
    const data = response && dataOf(response.notification);
    if (data?.user !== user) return;
    notifications.clearLastNotificationResponse();
    onOpen({ room: data.room, message: data.message, thread: data.thread });
  }
  session?.taps.remove();
  const own: Session = { user, taps: notifications.addNotificationResponseReceivedListener(open) };
  session = own;
  notifications.setNotificationHandler({ handleNotification });
  open(notifications.getLastNotificationResponse());

  await dismiss(notifications, (shown) => shown.user !== user);
  if (!(await notifications.requestPermissionsAsync()).granted || session !== own) return false;
  const { type: os } = await notifications.getDevicePushTokenAsync();
  const device = { provider: "expo", address: (await notifications.getExpoPushTokenAsync()).data, os };
  // The user may have signed out meanwhile.
  if (session !== own) return false;
  own.unregister = () => unregister(device);
  await register(device);
  return true;
}

/**
 * Call it when the user signs out, and at each start without a user. It gives up the device's token, which Android cannot do offline.
 * It throws if neither the system nor the backend could be told.
 */
export async function disablePush(notifications: Notifications): Promise<void> {
  const former = session;
  session = undefined;
  former?.taps.remove();
  notifications.setNotificationHandler({ handleNotification });
  await Promise.all([
    Promise.any([notifications.unregisterForNotificationsAsync(), ...(former?.unregister ? [former.unregister()] : [])]),
    dismiss(notifications, () => true),
    notifications.setBadgeCountAsync(0),
  ]);
}

/** Pass it the `data` of a background task. It removes a notification whose message was read elsewhere, or deleted. */
export async function clearNotification(notifications: Notifications, payload: unknown): Promise<void> {
  const json = (payload as { data?: { dataString?: string } } | undefined)?.data?.dataString;
  const cleared: PushData | undefined = json ? JSON.parse(json)?.roomkeeper : undefined;
  if (cleared?.type !== "cleared") return;
  const { user, tag, life, offset } = cleared;
  await dismiss(notifications, (shown) => shown.user === user && shown.tag === tag && shown.life === life && shown.offset <= offset);
}

/** Decides about a push that arrives while the app is open. */
async function handleNotification(notification: ExpoNotification): Promise<Behavior> {
  const data = dataOf(notification);
  const isWanted = !data || data.user === session?.user;
  const isShown = isWanted && data?.type !== "cleared";
  return { shouldShowBanner: isShown, shouldShowList: isShown, shouldPlaySound: isShown, shouldSetBadge: isWanted };
}

async function dismiss(notifications: Notifications, isDismissed: (data: PushData) => boolean): Promise<void> {
  for (const notification of await notifications.getPresentedNotificationsAsync()) {
    const data = dataOf(notification);
    if (data && isDismissed(data)) await notifications.dismissNotificationAsync(notification.request.identifier);
  }
}
