import type { Keyspace } from "../../../../protocol/messages.ts";

/** How many keys each database has, as commands see it. `key-counts.ts` counts them. */
export interface DatabaseCounts {
  /** The last result of `latest`. */
  readonly cached: readonly DatabaseCount[];
  /**
   * The current counts, or the last ones while counting is slow. Only the databases that a leader has found
   * empty are missing.
   */
  latest(): Promise<readonly DatabaseCount[]>;
  /** For a caller that cannot wait: `cached`, and every other existing database. It begins a new count. */
  atOnce(): readonly DatabaseCount[];
  /** The size of a whole database with a size limit, or `undefined` if a replica does not answer soon. */
  bytesOf(database: Keyspace | undefined): Promise<number | undefined>;
}

/** A database with keys. */
export interface DatabaseCount {
  /** 0 to 15. */
  readonly database: string;
  /** An estimate, if the database is large and has no counters. */
  readonly keys: number;
  /**
   * Keys that expire, and the average time that is left to them. Both come from a sample, if there are many
   * keys.
   */
  readonly expiring: number;
  readonly averageTtlMs: number;
  /** Hashes in which a field expires. It comes from a sample, if there are many hashes. */
  readonly withExpiringFields: number;
}
