import type { Keyspace } from "../../protocol/messages.ts";
import { Client } from "../client/cluster-client.ts";
import { type KeyRunner, KeyspaceRunner } from "../client/keyspace-runner.ts";

/**
 * Sends requests on keys without the checks and conversions of the client's methods. `undefined` is the
 * default keyspace.
 */
export function keyRunnerOf(client: Client, keyspace: Keyspace | undefined): KeyRunner {
  const runner = Client.runnerOf(client);
  return keyspace === undefined ? runner : new KeyspaceRunner(runner, keyspace);
}
