import { useEffect, useState } from "react";

/** A timer for midnight would be late after the device has slept, or has changed its time zone. */
const CHECK_INTERVAL_MS = 10_000;

const currentDay = (): string => new Date().toDateString();

/** Renders again when the day changes, so that "Today" and the times without a date stay true. */
export function useToday(): void {
  const [, setDay] = useState(currentDay);
  useEffect(() => {
    const timer = setInterval(() => setDay(currentDay()), CHECK_INTERVAL_MS);
    return () => clearInterval(timer);
  }, []);
}
