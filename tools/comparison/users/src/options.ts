/** The command line of the load. */
import { resolve } from "node:path";
import { parseArgs } from "node:util";

export const SMALL_ROOM = 10;

/** The phases without a fault. */
const HEALTHY_PHASES = ["messages", "reopen", "capacity"] as const;
const PHASES = [...HEALTHY_PHASES, "kill", "rollout"] as const;
export type Phase = (typeof PHASES)[number];

export const HELP = `Puts the users of a team chat on a new cluster, and prints each figure as a line of JSON.
docs/benchmarks.md has the method.

  --users N          Users, a multiple of --team [default: 1000]
  --team N           Users who share their large rooms, a multiple of ${SMALL_ROOM} [default: 200, or all if there are fewer]
  --rooms N          Rooms in each inbox, at least 4 [default: 20]
  --nodes N          Nodes, 3 to 20 [default: 5]
  --phases A,B       What to measure: ${PHASES.join(", ")} [default: ${HEALTHY_PHASES.join()}]
  --rate N           In "messages": messages a second to the small rooms, and then ten times as many; the large ones get a fifth [default: 20]
  --per-minute N     In "rollout" and "capacity": the messages that each user writes in a minute [default: 1]
  --users-max N      Where "capacity" stops adding users [default: 10000]
  --sdk SOURCE       "repository", or "binary" for the SDK that the nodes serve [default: repository]
  --set NAME=VALUE   A setting of every node, such as failover.suspect_after=60s; repeatable

The program "comparison" sets these:
  --binary FILE      The Roomkeeper binary [default: target/release/roomkeeper]
  --ejabberd FILE    Run "messages" on this ejabberd instead; the Roomkeeper binary only makes its certificate
  --data DIR         Folder for the nodes' files [default: target/comparison]
  --seconds N        Length of each measurement [default: 60]`;

export interface Options {
  readonly users: number;
  readonly team: number;
  readonly rooms: number;
  readonly nodes: number;
  readonly phases: readonly Phase[];
  readonly rate: number;
  readonly perMinute: number;
  readonly usersMax: number;
  readonly sdk: "repository" | "binary";
  /** The nodes' environment variables for `--set`. */
  readonly settings: Readonly<Record<string, string>>;
  readonly binary: string;
  readonly ejabberd: string | undefined;
  readonly data: string;
  readonly durationMs: number;
}

export function parseOptions(args: string[]): Options {
  const { values } = parseArgs({
    args,
    options: {
      users: { type: "string", default: "1000" },
      team: { type: "string" },
      rooms: { type: "string", default: "20" },
      nodes: { type: "string", default: "5" },
      phases: { type: "string", default: HEALTHY_PHASES.join() },
      rate: { type: "string", default: "20" },
      "per-minute": { type: "string", default: "1" },
      "users-max": { type: "string" },
      sdk: { type: "string", default: "repository" },
      set: { type: "string", multiple: true, default: [] },
      binary: { type: "string", default: "target/release/roomkeeper" },
      ejabberd: { type: "string" },
      data: { type: "string", default: "target/comparison" },
      seconds: { type: "string", default: "60" },
    },
  });
  const users = wholeNumber("users", values.users, SMALL_ROOM, 100_000);
  const team = wholeNumber("team", values.team ?? String(Math.min(users, 200)), SMALL_ROOM, users);
  if (team % SMALL_ROOM !== 0) throw new Error(`${values.team ? "--team" : "--users"}: ${team} is not a multiple of ${SMALL_ROOM}`);
  if (users % team !== 0) throw new Error(`--users: ${users} is not a multiple of --team, which is ${team}`);
  return {
    users,
    team,
    rooms: wholeNumber("rooms", values.rooms, 4, 1_000),
    nodes: wholeNumber("nodes", values.nodes, 3, 20),
    phases: values.phases.split(",").map((phase) => oneOf("phases", phase, PHASES)),
    rate: wholeNumber("rate", values.rate, 1, 10_000),
    perMinute: wholeNumber("per-minute", values["per-minute"], 1, 600),
    usersMax: wholeNumber("users-max", values["users-max"] ?? String(Math.max(users, 10_000)), users, 100_000),
    sdk: oneOf("sdk", values.sdk, ["repository", "binary"]),
    settings: Object.fromEntries(values.set.map(toVariable)),
    binary: values.binary.includes("/") ? resolve(values.binary) : values.binary,
    ejabberd: values.ejabberd,
    data: resolve(values.data),
    durationMs: 1_000 * wholeNumber("seconds", values.seconds, 1, 3_600),
  };
}

function wholeNumber(flag: string, text: string, min: number, max: number): number {
  const number = Number(text);
  if (Number.isInteger(number) && number >= min && number <= max) return number;
  throw new Error(`--${flag}: "${text}" is not a whole number from ${min} to ${max}`);
}

function oneOf<const T extends string>(flag: string, text: string, allowed: readonly T[]): T {
  const found = allowed.find((value) => value === text);
  if (found === undefined) throw new Error(`--${flag}: "${text}" is not one of ${allowed.join(", ")}`);
  return found;
}

function toVariable(setting: string): [name: string, value: string] {
  const [, name, value] = /^([a-z_.]+)=(.+)$/.exec(setting) ?? [];
  if (name === undefined || value === undefined) throw new Error(`--set: "${setting}" is not NAME=VALUE, for example disk.ballast=0`);
  return [`ROOMKEEPER_${name.replaceAll(".", "_").toUpperCase()}`, value];
}
