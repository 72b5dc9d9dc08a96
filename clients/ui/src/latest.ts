import { type RefObject, useInsertionEffect, useRef } from "react";

/** Lets something long-lived call the newest of a series of inline callbacks. */
export function useLatest<T>(value: T): RefObject<T> {
  const latest = useRef(value);
  useInsertionEffect(() => {
    latest.current = value;
  });
  return latest;
}
