import type { QuorumLevel } from "../../protocol/messages.ts";
import type { Client } from "../../src/client/client.ts";

export const LEADERLESS = "leaderless";

/** Creates the keyspace `LEADERLESS`, and returns a client for it. */
export async function createLeaderless(client: Client, write: QuorumLevel = "quorum"): Promise<Client> {
  await client.createKeyspace(LEADERLESS, { mode: "quorum", write });
  return await client.keyspace(LEADERLESS);
}
