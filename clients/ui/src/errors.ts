/** Errors as sentences for the user. The SDK's own messages are for developers, and are never shown. */
import { type ErrorCode, RoomkeeperError } from "@roomkeeper/client";
import { useState } from "react";

import { type ChatState, useChat } from "./context.js";
import type { AllTexts } from "./texts.js";

const SENTENCES: Partial<Record<ErrorCode, Extract<keyof AllTexts, `error${string}` | "signedOut">>> = {
  unauthorized: "signedOut",
  client_token: "signedOut",
  forbidden: "errorForbidden",
  not_found: "errorGone",
  recreated: "errorGone",
  trimmed: "errorGone",
  gone: "errorGone",
  too_large: "errorTooLarge",
  rate_limited: "errorTooFast",
  client_offline: "errorOffline",
  client_storage_full: "errorDeviceFull",
};

/** An app, a check and the application's own actions speak in their own words. */
export function explain(error: unknown, chat: Pick<ChatState, "texts" | "formats">, files: readonly { name: string }[] = []): string {
  const { texts, formats } = chat;
  if (!(error instanceof RoomkeeperError)) return (error instanceof Error && error.message) || texts.errorOther;
  const { code, cause, reason, until, file } = error;
  if (code === "invalid" && reason) return reason;
  const large = file && files[file.index];
  if (large) return texts.fileTooLarge(large.name, formats.size(file.maxBytes));
  if (cause === "storage_limit") return texts.errorNoSpace;
  if (cause === "restricted" && until !== undefined) return texts.restricted(formats.exactly(until));
  return texts[SENTENCES[code] ?? "errorOther"];
}

/** Runs actions that can fail, and keeps the last one's error. */
export function useAction() {
  const chat = useChat();
  const [state, setState] = useState({ isBusy: false, error: "" });
  async function run(action: () => unknown): Promise<void> {
    setState({ isBusy: true, error: "" });
    try {
      await action();
      setState({ isBusy: false, error: "" });
    } catch (error) {
      console.warn(error);
      setState({ isBusy: false, error: explain(error, chat) });
    }
  }
  return { ...state, run, clearError: () => setState({ ...state, error: "" }) };
}
