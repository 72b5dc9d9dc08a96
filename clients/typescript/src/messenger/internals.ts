/** What the messenger needs of a client beyond its public interface. The symbol is global, because a page may have two bundles of the SDK. */
import type { Client } from "../api/client.js";
import type { Connection } from "../connection/connection.js";
import type { Account } from "../device/account.js";

/** A hand-written client has neither. */
export function internalsOf(client: Client): { connection: Connection | undefined; account: Account | undefined } {
  const [connection, account] = Reflect.get(client, Symbol.for("roomkeeper")) ?? [];
  return { connection, account };
}
