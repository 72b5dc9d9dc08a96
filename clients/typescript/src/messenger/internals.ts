/** What the messenger needs of a client beyond its public interface. The symbol is global, because a page may have two bundles of the SDK. */
import type { Client } from "../api/client.js";
import type { Connection } from "../connection/connection.js";
import type { Account } from "../device/account.js";
import type { Blocks } from "../inbox/blocks.js";

interface Internals {
  readonly connection: Connection | undefined;
  readonly account: Account | undefined;
  /** Followed while something subscribes to `grantedRooms`, which also reports their changes. */
  readonly blocks: Blocks | undefined;
}

/** A hand-written client has none of them. */
export function internalsOf(client: Client): Internals {
  const [connection, account, blocks] = Reflect.get(client, Symbol.for("roomkeeper")) ?? [];
  return { connection, account, blocks };
}
