import { isDatabase } from "../../protocol/databases.ts";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import type { Client } from "./cluster-client.ts";
import type { FlotillaError } from "./errors.ts";

/**
 * A client for the keyspace that Redis' SELECT would choose. Like SELECT, it creates the databases 1 to 15 at
 * their first use.
 */
export async function selectDatabase(client: Client, database: string): Promise<Client> {
  if (database === "0") return client.keyspace(DEFAULT_KEYSPACE);
  try {
    return await client.keyspace(database);
  } catch (error) {
    if ((error as FlotillaError).code !== "NO_KEYSPACE" || !isDatabase(database)) throw error;
  }
  try {
    await client.createKeyspace(database, { colocated: true });
  } catch (error) {
    // Another client may have created the database in the meantime.
    return client.keyspace(database).catch(() => Promise.reject(error));
  }
  return client.keyspace(database);
}
