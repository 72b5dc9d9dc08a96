/** The script of a scenario's page. */
import { indexedDbStorage } from "../../src/index.js";
import { Subject, type SubjectOptions } from "./subject.js";

export function start(options: SubjectOptions): Subject {
  // Scenarios run side by side in one browser profile, and must not share an outbox.
  return new Subject(options, { storage: indexedDbStorage(options.room) });
}
