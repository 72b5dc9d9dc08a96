/** Runs the chat on a cluster that is already running. */
import { startBackend } from "./backend.ts";

startBackend("roomkeeper", process.env["ROOMKEEPER_URL"]?.split(",")[0] ?? "http://127.0.0.1:7700", 7790).catch((error: Error) => {
  console.error(`The team chat did not start: ${error.message}`);
  process.exitCode = 1;
});
