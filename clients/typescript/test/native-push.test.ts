/** Pushes in an app, against a stand-in for expo-notifications. */
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";

import { clearNotification, disablePush, enablePush, endPushesOf, type Notifications } from "../src/native/push.js";

const TAG = "64b8e4123795ed57";
const MINUTE_MS = 60_000;
const DEVICE = { provider: "expo", address: "ExponentPushToken[a]", os: "android" };

function notificationOf(identifier: string, fields: object = {}) {
  const roomkeeper = { type: "unread", user: "bob", room: "dm:1", life: "1", tag: "a", offset: 4, message: identifier, ...fields };
  return { date: 100, request: { identifier, content: { data: { roomkeeper } } } };
}

/** What Android shows while the app is in the background. */
function withoutData(tag: string, date = 100) {
  return { date, request: { identifier: `expo-notifications://foreign_notifications?tag=${tag}&id=0`, content: { data: {} } } };
}

beforeEach(() => {
  vi.useFakeTimers();
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => {
    warn.mockRestore();
    vi.useRealTimers();
  });
});

function createPhone(...tray: Awaited<ReturnType<Notifications["getPresentedNotificationsAsync"]>>) {
  const notifications = {
    requestPermissionsAsync: vi.fn(async () => ({ granted: true })),
    getDevicePushTokenAsync: async () => ({ type: "android" }),
    getExpoPushTokenAsync: async () => ({ data: DEVICE.address }),
    unregisterForNotificationsAsync: vi.fn(async () => {}),
    setAutoServerRegistrationEnabledAsync: vi.fn(async (_isEnabled: boolean) => {}),
    setNotificationHandler: vi.fn<Notifications["setNotificationHandler"]>(),
    addNotificationResponseReceivedListener: vi.fn<Notifications["addNotificationResponseReceivedListener"]>(() => ({ remove() {} })),
    getLastNotificationResponse: vi.fn<Notifications["getLastNotificationResponse"]>(() => null),
    clearLastNotificationResponse() {},
    getPresentedNotificationsAsync: async () => tray,
    async dismissNotificationAsync(identifier: string) {
      tray = tray.filter(({ request }) => request.identifier !== identifier);
    },
    setBadgeCountAsync: async () => true,
  };
  const options = { notifications, user: "bob", register: vi.fn(async () => {}), unregister: vi.fn(async () => {}), onOpen: vi.fn() };
  const isShown = async (fields: object) =>
    (await notifications.setNotificationHandler.mock.lastCall![0].handleNotification(notificationOf("new", fields))).shouldShowList;
  return { ...options, options, isShown, shown: () => tray.map(({ request }) => request.identifier) };
}

test("one call registers the device, opens tapped messages, and hides another user's", async () => {
  const { notifications, options, register, onOpen, isShown, shown } = createPhone(
    notificationOf("own"),
    notificationOf("other", { user: "ann" }),
  );
  notifications.getLastNotificationResponse.mockReturnValue({ notification: notificationOf("start") });
  expect(await enablePush(options)).toBe(true);
  expect(register).toHaveBeenCalledWith(DEVICE);
  const [tap] = notifications.addNotificationResponseReceivedListener.mock.lastCall!;
  tap({ notification: notificationOf("reply", { thread: "root" }) });
  tap({ notification: notificationOf("other", { user: "ann" }) });
  expect(onOpen.mock.calls.flat()).toEqual([
    { room: "dm:1", message: "start" },
    { room: "dm:1", message: "reply", thread: "root" },
  ]);
  expect([shown(), await isShown({}), await isShown({ user: "ann" })]).toEqual([["own"], true, false]);
});

test("neither a refusal nor a sign-out during the question registers the device", async () => {
  const { notifications, options, register } = createPhone();
  notifications.requestPermissionsAsync.mockResolvedValueOnce({ granted: false });
  expect(await enablePush(options)).toBe(false);
  const enabling = enablePush(options);
  await disablePush(notifications);
  expect([await enabling, register.mock.calls]).toEqual([false, []]);
});

test("a sign-out hides the user's notifications, and is complete if it reaches only the backend", async () => {
  const { notifications, options, unregister, isShown, shown } = createPhone(notificationOf("own"));
  notifications.unregisterForNotificationsAsync.mockRejectedValue(new Error("offline"));
  await enablePush(options);
  await disablePush(notifications);
  expect([unregister.mock.calls, shown(), await isShown({})]).toEqual([[[DEVICE]], [], false]);
  expect(vi.getTimerCount()).toBe(0);
});

test("a sign-out while offline completes by itself, and Expo does not renew the token at the next start", async () => {
  const { notifications, options, unregister } = createPhone();
  await enablePush(options);
  const dropToken = notifications.unregisterForNotificationsAsync.mockRejectedValue(new Error("offline"));
  unregister.mockRejectedValue(new Error("offline"));
  await disablePush(notifications);
  expect(notifications.setAutoServerRegistrationEnabledAsync).toHaveBeenLastCalledWith(false);
  await vi.advanceTimersByTimeAsync(60 * MINUTE_MS);
  dropToken.mockReset();
  await vi.advanceTimersByTimeAsync(MINUTE_MS);
  expect([dropToken.mock.calls.length, vi.getTimerCount()]).toEqual([1, 0]);
});

test("a sign-in while offline takes the device by itself, and the former sign-out spares its token", async () => {
  const { notifications, options, register } = createPhone();
  const dropToken = notifications.unregisterForNotificationsAsync.mockRejectedValue(new Error("offline"));
  await disablePush(notifications);
  register.mockRejectedValueOnce(new Error("offline"));
  await expect(enablePush(options)).rejects.toThrow("offline");
  await vi.advanceTimersByTimeAsync(MINUTE_MS);
  expect([register.mock.calls.length, dropToken.mock.calls.length, vi.getTimerCount()]).toEqual([2, 1, 0]);
});

test("a sign-in waits until the system has dropped the former token", async () => {
  const { notifications, options, register } = createPhone();
  await enablePush(options);
  notifications.unregisterForNotificationsAsync.mockReturnValue(new Promise((resolve) => setTimeout(resolve, 1000)));
  await disablePush(notifications);
  const enabling = enablePush({ ...options, user: "ann" });
  await vi.advanceTimersByTimeAsync(999);
  expect(register).toHaveBeenCalledTimes(1);
  await vi.advanceTimersByTimeAsync(1);
  expect([await enabling, register.mock.calls.length]).toEqual([true, 2]);
});

test("a sign-out and a change of user remove what Android showed without its data, but not the app's other notifications", async () => {
  const other = withoutData("FCM-Notification%3A1");
  await enablePush(createPhone().options);
  const { notifications, options, shown } = createPhone(withoutData(TAG), other);
  await enablePush(options);
  expect(shown()).toHaveLength(2);
  await disablePush(notifications);
  expect(shown()).toEqual([other.request.identifier]);
  const later = createPhone(withoutData(TAG));
  await enablePush(later.options);
  expect(later.shown()).toEqual([]);
});

test("clearing removes what Android showed without its data, unless that came later", async () => {
  const dataString = JSON.stringify(notificationOf("", { type: "cleared", tag: TAG }).request.content.data);
  const { notifications, shown } = createPhone(withoutData(TAG, 100), withoutData("0".repeat(16)));
  await clearNotification(notifications, { data: { dataString }, sentTime: 99 });
  expect(shown()).toHaveLength(2);
  await clearNotification(notifications, { data: { dataString }, sentTime: 101 });
  expect(shown()).toEqual([withoutData("0".repeat(16)).request.identifier]);
});

test("clearing spares a newer notification, and those of other rooms and lives", async () => {
  const others = { newer: { offset: 5 }, room: { tag: "b" }, life: { life: "2" } };
  const { notifications, shown } = createPhone(notificationOf("read"), ...Object.entries(others).map((entry) => notificationOf(...entry)));
  const dataString = JSON.stringify(notificationOf("", { type: "cleared" }).request.content.data);
  await clearNotification(notifications, { data: { dataString } });
  expect(shown()).toEqual(Object.keys(others));
});

test("a wipe ends the pushes of its own user only, also while the network hangs", async () => {
  const { notifications, options, unregister, isShown, shown } = createPhone(notificationOf("own"));
  await enablePush(options);
  await endPushesOf("ann");
  expect([shown(), await isShown({}), unregister.mock.calls]).toEqual([["own"], true, []]);

  const network = new Promise<void>((resolve) => setTimeout(resolve, 2 * MINUTE_MS));
  for (const request of [unregister, notifications.unregisterForNotificationsAsync]) request.mockReturnValue(network);
  await Promise.all([endPushesOf("bob"), vi.advanceTimersByTimeAsync(MINUTE_MS)]);
  expect([shown(), await isShown({}), unregister.mock.calls]).toEqual([[], false, [[DEVICE]]]);
  await vi.advanceTimersByTimeAsync(MINUTE_MS);
});
