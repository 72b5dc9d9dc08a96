/** Runs before each test file: derives `Math.random` from TEST_SEED. The soak test's faults and the SDK's jitter in Node use it. */
import { createHash } from "node:crypto";

let draws = 0;
Math.random = () => createHash("sha256").update(`${process.env["TEST_SEED"]} ${draws++}`).digest().readUInt32BE() / 2 ** 32;
