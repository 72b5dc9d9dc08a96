/** Pushes in an app, against a stand-in for expo-notifications. */
import { expect, test, vi } from "vitest";

import { clearNotification, disablePush, enablePush, type Notifications } from "../src/native/push.js";

const DEVICE = { provider: "expo", address: "ExponentPushToken[a]", os: "android" };

function notificationOf(identifier: string, fields: object = {}) {
  const roomkeeper = { type: "unread", user: "bob", room: "dm:1", life: "1", tag: "a", offset: 4, message: identifier, ...fields };
  return { request: { identifier, content: { data: { roomkeeper } } } };
}

function createPhone(...tray: ReturnType<typeof notificationOf>[]) {
  const notifications = {
    requestPermissionsAsync: vi.fn(async () => ({ granted: true })),
    getDevicePushTokenAsync: async () => ({ type: "android" }),
    getExpoPushTokenAsync: async () => ({ data: DEVICE.address }),
    unregisterForNotificationsAsync: vi.fn(async () => {}),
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

test("a sign-out hides the user's notifications, and fails only if it reaches neither the system nor the backend", async () => {
  const { notifications, options, unregister, isShown, shown } = createPhone(notificationOf("own"));
  notifications.unregisterForNotificationsAsync.mockRejectedValue(new Error("offline"));
  await enablePush(options);
  await disablePush(notifications);
  expect([unregister.mock.calls, shown(), await isShown({})]).toEqual([[[DEVICE]], [], false]);
  await expect(disablePush(notifications)).rejects.toThrow(AggregateError);
});

test("clearing spares a newer notification, and those of other rooms and lives", async () => {
  const others = { newer: { offset: 5 }, room: { tag: "b" }, life: { life: "2" } };
  const { notifications, shown } = createPhone(notificationOf("read"), ...Object.entries(others).map((entry) => notificationOf(...entry)));
  const dataString = JSON.stringify(notificationOf("", { type: "cleared" }).request.content.data);
  await clearNotification(notifications, { data: { dataString } });
  expect(shown()).toEqual(Object.keys(others));
});
