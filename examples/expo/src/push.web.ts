/** Expo has no pushes on the web. A site uses `@roomkeeper/client/push`. */
export async function startPush(): Promise<void> {}
