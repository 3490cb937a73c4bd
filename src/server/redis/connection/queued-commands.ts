import type { Keyspace } from "../../../../protocol/messages.ts";

/** What a connection has queued since MULTI. */
export interface QueuedCommands {
  /** A command was refused, so EXEC must fail. */
  isAborted: boolean;
  readonly count: number;
  /** Whether no command writes. */
  readonly isRead: boolean;
  readonly keys: readonly Uint8Array[];
  /** The texts of the scripts among the commands, by their SHA-1 hash. */
  readonly scripts: ReadonlyMap<string, Uint8Array>;
  /** The commands, one after the other. Borrowed until the next one is queued. */
  readonly commands: Uint8Array;
}

/** A key that a connection watches, with the mark that its shard gave it. */
export interface WatchedKey {
  /** `undefined`: the default one. */
  readonly database: Keyspace | undefined;
  readonly key: Uint8Array;
  readonly mark: Uint8Array;
}
