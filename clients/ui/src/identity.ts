/**
 * Notices that another user has signed in, for example in another tab that shares the site's cookie.
 * Pages may give a `user` that neither their tokens nor the cluster use. So a different name counts only once `user` has been confirmed.
 */
import { RoomkeeperError } from "@roomkeeper/client";

import type { Device } from "./device.js";

interface Claims {
  issuer: string;
  subject: string;
}

interface Evidence {
  /** Whether the cluster has called a connection by the user's id. */
  isNamed: boolean;
  /** The subject of the user's tokens, by issuer. */
  subjects: Map<string, string>;
}

/** By user. It outlasts a chat's mounting, and a `wipeChat` in another tab. */
const evidenceOnPage = new Map<string, Evidence>();

/** `undefined` unless the token is a JWT with a subject. */
function claimsOf(token: string | undefined): Claims | undefined {
  try {
    const payload = atob(token!.split(".")[1]!.replaceAll("-", "+").replaceAll("_", "/"));
    const { iss = "", sub } = JSON.parse(new TextDecoder().decode(Uint8Array.from(payload, (byte) => byte.charCodeAt(0))));
    return typeof sub === "string" ? { issuer: String(iss), subject: sub } : undefined;
  } catch {
    return undefined;
  }
}

export class Identity {
  readonly #user: string;
  readonly #device: Device;
  #lastClaims: Claims | undefined;
  /** Whether the last token was another user's. */
  hasRefusedToken = false;

  constructor(user: string, device: Device) {
    this.#user = user;
    this.#device = device;
  }

  /** Returns the token, or throws `signedOut` if it is another user's. */
  admit(token: string): string {
    const claims = claimsOf(token);
    if (claims?.subject === this.#user) this.#remember(claims);
    const expected = claims && (this.#evidence.subjects.get(claims.issuer) ?? this.#device.read("subjects").get(claims.issuer));
    this.hasRefusedToken = expected !== undefined && expected !== claims?.subject;
    if (this.hasRefusedToken) throw RoomkeeperError.signedOut("another user has signed in");
    this.#lastClaims = claims;
    return token;
  }

  /** A node has accepted the last token, under this name. */
  connectedAs(name: string | undefined): void {
    if (name !== this.#user) return;
    this.#evidence.isNamed = true;
    // An id from another claim, such as a mail address, may get a new subject.
    if (this.#lastClaims && name.endsWith(this.#lastClaims.subject)) this.#remember(this.#lastClaims);
  }

  /** Whether a connection with this name is another user's. It covers tokens that `admit` cannot judge, or never sees. */
  isOtherUser(name: string | undefined): boolean {
    return name !== undefined && name !== this.#user && this.#evidence.isNamed;
  }

  get #evidence(): Evidence {
    if (!evidenceOnPage.has(this.#user)) evidenceOnPage.set(this.#user, { isNamed: false, subjects: new Map() });
    return evidenceOnPage.get(this.#user)!;
  }

  #remember({ issuer, subject }: Claims): void {
    if (this.#evidence.subjects.get(issuer) === subject && this.#device.read("subjects").get(issuer) === subject) return;
    this.#evidence.subjects.set(issuer, subject);
    this.#device.write("subjects", [[issuer, subject]]);
  }
}
