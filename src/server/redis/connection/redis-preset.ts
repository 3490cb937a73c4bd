import type { Keyspace } from "../../../../protocol/messages.ts";

/** The initial state of a connection that runs a command of an HTTP client. The connection uses RESP3 and never replies MOVED. */
export interface RedisPreset {
  /** Already authenticated. */
  readonly user: string;
  readonly database: Keyspace | undefined;
  readonly readsStale: boolean;
}
