/** The cluster's routes about one user. */
import { checkUser } from "./input.js";
import { MANAGER, type Nodes } from "./nodes.js";

export interface Standing {
  /** The oldest block first. */
  blocked: string[];
  locked_out: boolean;
  /** The user's sign-ins from before this time have been revoked. */
  valid_from?: number;
}

/** Checks the id, because `..` would select another route. */
export function encodeUser(user: string): string {
  checkUser(user);
  return encodeURIComponent(user);
}

export const pathOfUser = (user: string): string => `/v1/users/${encodeUser(user)}`;

export function readStanding(nodes: Nodes, user: string): Promise<Standing> {
  return nodes.call({ method: "GET", path: pathOfUser(user), as: MANAGER });
}
