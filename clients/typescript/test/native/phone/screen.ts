/** Reads and touches the views that React Native has rendered. */
import type { View } from "./react-native.js";

export function texts(views: View[] = screenViews): string[] {
  return withDescendants(views).flatMap(({ name, props }) => (name === "RCTRawText" ? [String(props["text"])] : []));
}

/** The URL of each image. */
export function images(): (string | undefined)[] {
  return named("RCTImageView").map(({ props }) => (props["source"] as { uri?: string }[] | undefined)?.[0]?.uri);
}

export function press(text: string): void {
  const button = withDescendants(screenViews).findLast((view) => handlersOf(view)["onClick"] && texts([view]).includes(text));
  fire(button, "onClick", {});
}

export function type(text: string): void {
  fire(named("AndroidTextInput")[0], "onChange", { text, eventCount: 0 });
}

export function failImage(): void {
  fire(named("RCTImageView")[0], "onError", { error: "the image cannot be loaded" });
}

/** The app shows nothing until it knows the safe area. */
export function reportSafeArea(): void {
  const insets = { top: 0, right: 0, bottom: 0, left: 0 };
  fire(named("RNCSafeAreaProvider")[0], "onInsetsChange", { insets, frame: { x: 0, y: 0, width: 390, height: 844 } });
}

function fire(view: View | undefined, handler: string, nativeEvent: object): void {
  if (!view) throw new Error(`${handler}: no such view among ${texts().join(", ")}`);
  (handlersOf(view)[handler] as (event: object) => void)({ nativeEvent, persist: () => {} });
}

function handlersOf({ fiber }: View): Record<string, unknown> {
  return fiber.stateNode.canonical?.currentProps ?? {};
}

function named(name: string): View[] {
  return withDescendants(screenViews).filter((view) => view.name === name);
}

function withDescendants(views: View[]): View[] {
  return views.flatMap((view) => [view, ...withDescendants(view.children)]);
}
