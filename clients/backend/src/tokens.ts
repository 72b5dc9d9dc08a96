/** Signs the tokens that nodes verify with `auth.keys`. */
import { createHmac, createPrivateKey, type KeyObject, randomUUID, sign } from "node:crypto";

import { checkUser, parseSecretFile } from "./input.js";
import type { Action, TokenAction } from "./types.js";

export const ALL_ACTIONS: readonly Action[] = ["publish", "subscribe", "history", "presence", "create", "delete", "manage"];
const TOKEN_ACTIONS: readonly TokenAction[] = ["member", ...ALL_ACTIONS];

const TOKEN_BYTES_MAX = 8192;
const SECRET_BYTES_MIN = 32;

export interface KeyOptions {
  /** The key's id in `auth.keys`. The default is `main`. */
  kid?: string;
  /** The key is an HS256 secret. This is explicit, so that a damaged key or a file name is never mistaken for one. */
  secret?: boolean;
  /** As in `auth.issuer`. */
  issuer?: string;
  /** As in `auth.audience`. */
  audience?: string;
}

export interface TokenOptions {
  /** The default is an hour. */
  ttlSeconds?: number;
  role?: "viewer" | "operator" | "admin";
  /** Operators can revoke the token by this id. */
  id?: string;
}

interface Signer {
  alg: string;
  sign(content: Buffer): Buffer;
}

/** A private key in PEM. An unusable key throws a `TypeError`, which never repeats it. */
export class SigningKey {
  readonly #kid: string;
  readonly #claims: object;
  readonly #signer: Signer;

  constructor(key: string, { kid = "main", secret = false, issuer, audience }: KeyOptions = {}) {
    if (typeof key !== "string") throw new TypeError("key: expected the text of a private key");
    if (!/^[\w.-]{1,64}$/.test(kid)) throw new TypeError("kid: expected 1 to 64 characters of A-Z a-z 0-9 . _ -");
    this.#kid = kid;
    this.#claims = { iss: issuer, aud: audience };
    this.#signer = secret ? signerOfSecret(key.trim()) : signerOfKey(parseKey(key.trim()));
  }

  /** The default id is `main`, or `main-2` for the `token-2.key` that `token rotate-key` writes, and so on. */
  static fromFile(path: string | URL, options: KeyOptions = {}): SigningKey {
    const [, suffix = ""] = /(?:^|[/\\])token(-\d+)\.key$/.exec(String(path)) ?? [];
    return parseSecretFile(path, (text) => new SigningKey(text, { ...options, kid: options.kid ?? `main${suffix}` }));
  }

  /** Returns a JWT. `scopes` maps patterns such as `chat:*` to actions. */
  sign(user: string, scopes: Record<string, readonly TokenAction[]> = {}, { ttlSeconds = 3600, role, id }: TokenOptions = {}): string {
    checkUser(user);
    if (!Number.isFinite(ttlSeconds) || ttlSeconds < 1) throw new TypeError("ttlSeconds: expected at least one second");
    const now = Math.floor(Date.now() / 1000);
    const header = { alg: this.#signer.alg, kid: this.#kid, typ: "JWT" };
    const claims = {
      ...this.#claims,
      sub: user,
      iat: now,
      exp: now + Math.floor(ttlSeconds),
      jti: id ?? randomUUID(),
      scopes: Object.entries(scopes).map(([rooms, actions]) => encodeScope(rooms, actions)),
      cluster_role: role,
    };
    const content = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    const token = `${content}.${this.#signer.sign(Buffer.from(content)).toString("base64url")}`;
    if (token.length > TOKEN_BYTES_MAX) throw new TypeError("scopes: the token exceeds 8 KiB; use patterns instead of listing rooms");
    return token;
  }
}

function encodeScope(rooms: string, actions: readonly TokenAction[]): object {
  // Nodes ignore unknown actions, which would hide a typo.
  if (!Array.isArray(actions) || !actions.every((action) => TOKEN_ACTIONS.includes(action))) {
    throw new TypeError(`scopes: expected a list of ${TOKEN_ACTIONS.join(", ")} for "${rooms}", got ${JSON.stringify(actions)}`);
  }
  return { rooms, actions };
}

function parseKey(text: string): KeyObject {
  try {
    // An environment variable often has `\n` in place of line breaks. The passphrase keeps OpenSSL from asking for one.
    return createPrivateKey({ key: text.replaceAll("\\n", "\n"), passphrase: "" });
  } catch (cause) {
    if (text.includes("PUBLIC KEY")) throw new TypeError("this is a public key: sign with token.key, not token.key.pub");
    throw new TypeError("expected a private key in PEM, without a password; for an HS256 secret, pass `secret: true`", { cause });
  }
}

function signerOfKey(key: KeyObject): Signer {
  const { namedCurve, modulusLength = 0 } = key.asymmetricKeyDetails ?? {};
  if (key.asymmetricKeyType === "ed25519") return { alg: "EdDSA", sign: (content) => sign(null, content, key) };
  if (namedCurve === "prime256v1") return { alg: "ES256", sign: (content) => sign("sha256", content, { key, dsaEncoding: "ieee-p1363" }) };
  if (key.asymmetricKeyType === "rsa" && modulusLength >= 2048) return { alg: "RS256", sign: (content) => sign("sha256", content, key) };
  throw new TypeError("expected a key for Ed25519, P-256, or RSA with at least 2048 bits");
}

function signerOfSecret(secret: string): Signer {
  if (secret.includes("-----BEGIN") || Buffer.byteLength(secret) < SECRET_BYTES_MIN) {
    throw new TypeError(`expected a secret of at least ${SECRET_BYTES_MIN} bytes that is not PEM`);
  }
  return { alg: "HS256", sign: (content) => createHmac("sha256", secret).update(content).digest() };
}
