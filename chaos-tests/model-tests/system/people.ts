/** The cluster's routes for blocks, direct conversations and leaving, and the operator's for a user's tokens. */
import { createHmac } from "node:crypto";
import type { Actor, User } from "../state.js";
import type { Reply, System } from "./system.js";
import { BACKEND, memberToken } from "./tokens.js";

const SECRET = "5".repeat(64);
/** What follows the prefix in the name of Ann's and Bob's direct conversation. Stored rooms depend on this formula. */
export const PAIR_HASH = createHmac("sha256", SECRET).update("ann\nbob").digest("hex").slice(0, 32);

export interface Account {
  blocked: string[];
  locked_out: boolean;
  valid_from?: number;
}

export class People {
  constructor(private readonly system: System) {}

  /** Stores the secret from which the backend's direct conversations get their names. */
  async storeSecret(): Promise<void> {
    await this.system.operate("PUT", `/v1/rooms/~${BACKEND.user}:direct`, { meta: { secret: SECRET } });
  }

  account(user: User): Promise<Account> {
    return this.system.operate("GET", `/v1/users/${user}`);
  }

  setBlock(user: User, other: User, isBlocked: boolean): Promise<Reply<{ pending?: true }>> {
    return this.system.call(memberToken(user), isBlocked ? "PUT" : "DELETE", `/v1/users/${user}/blocks/${other}`);
  }

  direct(user: User, other: User, title: string): Promise<Reply<{ room?: string }>> {
    const prefix = this.system.room.replace(PAIR_HASH, "");
    return this.system.post(BACKEND, "/v1/direct", { user, other, prefix, meta: { title } });
  }

  leave(user: User, sender: Actor): Promise<Reply<object>> {
    const { system } = this;
    return system.call(sender === "operator" ? BACKEND : memberToken(sender), "DELETE", `/v1/users/${user}/rooms/${system.room}`);
  }

  async signOut(user: User): Promise<void> {
    await this.system.admin("POST", "/v1/revocations", { subject: { user }, issued_before: Date.now() });
  }

  async lockOut(user: User): Promise<void> {
    await this.system.admin("POST", "/v1/revocations", { subject: { user } });
  }

  async letIn(user: User): Promise<void> {
    await this.system.admin("DELETE", "/v1/revocations", { user });
  }
}
