/** Reads the settings file of the push sender, and the files that it names. */
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";

import { Backend } from "../backend.js";
import { WebhookSecret } from "../hooks.js";
import { parseSecretFile } from "../input.js";
import type { FcmOptions, PushOptions } from "../push/types.js";
import { SigningKey } from "../tokens.js";

export interface Settings {
  listen: { host: string; port: number };
  /** Verifies the requests to the sender, and signs its own. */
  secret: WebhookSecret;
  renderUrl: URL;
  push: Omit<PushOptions, "render">;
}

interface Types {
  string: string;
  boolean: boolean;
  strings: string[];
  object: object;
}

/** The fields of one object, each with its type. `?` marks an optional one. */
type Shape = Record<string, `${keyof Types}${"" | "?"}`>;
type Fields<Of extends Shape> = {
  [Name in keyof Of as Of[Name] extends keyof Types ? Name : never]: Types[Of[Name] & keyof Types];
} & {
  [Name in keyof Of as Of[Name] extends keyof Types ? never : Name]?: Of[Name] extends `${infer Type extends keyof Types}?`
    ? Types[Type]
    : never;
};

const FILE = {
  listen: "string",
  secretFile: "string",
  renderUrl: "string",
  url: "string",
  user: "string",
  key: "object?",
  caFile: "string?",
  badgePrefix: "string?",
  webPush: "object?",
  expo: "object?",
  fcm: "object?",
  apns: "object?",
} as const;
const KEY = { file: "string", kid: "string?", secret: "boolean?", issuer: "string?", audience: "string?" } as const;
const WEB_PUSH = { contact: "string", services: "strings?" } as const;
const EXPO = { accessToken: "string?" } as const;
const FCM = { serviceAccountFile: "string", url: "string?" } as const;
const APNS = { keyFile: "string", keyId: "string", teamId: "string", bundleId: "string", url: "string?" } as const;

const TYPES: Record<keyof Types, { name: string; fits(value: unknown): boolean }> = {
  string: { name: "a string", fits: (value) => typeof value === "string" },
  boolean: { name: "true or false", fits: (value) => typeof value === "boolean" },
  strings: { name: "a list of strings", fits: (value) => Array.isArray(value) && value.every((each) => typeof each === "string") },
  object: { name: "an object", fits: (value) => typeof value === "object" && value !== null && !Array.isArray(value) },
};

/** Errors name the field, and never repeat its value. */
function checkFields<Of extends Shape>(object: object, shape: Of, prefix = ""): Fields<Of> {
  const unknown = Object.keys(object).find((name) => !Object.hasOwn(shape, name));
  if (unknown !== undefined) throw new TypeError(`${prefix}${unknown}: unknown setting; expected one of ${Object.keys(shape).join(", ")}`);
  for (const [name, declared] of Object.entries(shape)) {
    const value: unknown = Reflect.get(object, name);
    const type = TYPES[declared.replace("?", "") as keyof Types];
    if (value === undefined ? !declared.endsWith("?") : !type.fits(value)) throw new TypeError(`${prefix}${name}: expected ${type.name}`);
  }
  return object as Fields<Of>;
}

/** The parser's own errors quote the text, which may hold a secret. */
function parseObject<Parsed extends object>(text: string): Parsed {
  try {
    const parsed = JSON.parse(text.trim());
    if (TYPES.object.fits(parsed)) return parsed;
  } catch (error) {
    const [place = ""] = /\(line \d+ column \d+\)$/.exec((error as Error).message) ?? [];
    throw new TypeError(`this is not valid JSON ${place}`.trim());
  }
  throw new TypeError("expected a JSON object");
}

function parseListen(text: string): Settings["listen"] {
  const [, ipv6, name, port] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text) ?? [];
  const host = ipv6 ?? name;
  if (!host || Number(port) > 65_535) throw new TypeError(`listen: "${text}" is not an address and port, such as 127.0.0.1:7790`);
  return { host, port: Number(port) };
}

function parseRenderUrl(text: string): URL {
  const url = URL.parse(text);
  if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.password) {
    throw new TypeError("renderUrl: expected a URL without user and password, such as http://127.0.0.1:3000/push-text");
  }
  return url;
}

/** Names of files are relative to the settings file. */
export function readSettings(path: string): Settings {
  const file = checkFields(parseSecretFile(path, parseObject), FILE);
  const locate = (name: string): string => resolve(dirname(path), name);
  const key = file.key && checkFields(file.key, KEY, "key.");
  const fcm = file.fcm && checkFields(file.fcm, FCM, "fcm.");
  const apns = file.apns && checkFields(file.apns, APNS, "apns.");
  const listen = parseListen(file.listen);
  const renderUrl = parseRenderUrl(file.renderUrl);
  const push: Settings["push"] = {
    badgePrefix: file.badgePrefix ?? "",
    webPush: file.webPush && checkFields(file.webPush, WEB_PUSH, "webPush."),
    expo: file.expo && checkFields(file.expo, EXPO, "expo."),
    fcm: fcm && { ...fcm, serviceAccount: parseSecretFile(locate(fcm.serviceAccountFile), parseObject<FcmOptions["serviceAccount"]>) },
    apns: apns && { ...apns, key: parseSecretFile(locate(apns.keyFile), (text) => text) },
    backend: new Backend({
      url: file.url,
      user: file.user,
      key: key && SigningKey.fromFile(locate(key.file), key),
      ca: file.caFile === undefined ? undefined : readFileSync(locate(file.caFile)),
    }),
  };
  return { listen, secret: WebhookSecret.fromFile(locate(file.secretFile)), renderUrl, push };
}
