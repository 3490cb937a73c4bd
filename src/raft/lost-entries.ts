import { AssertionError } from "../lib/assert.ts";

/**
 * The log lacks entries that this replica has acknowledged. The replica must stop, but the cause is outside
 * the program: an old copy of the data was restored, or the disk lost synced writes.
 */
export class LostEntriesError extends AssertionError {}

/**
 * The leader lacks entries that this replica knows to be committed, so a majority has lost them. The replica
 * must stop before it overwrites them, because its log may be their only copy.
 */
export class PeersLostEntriesError extends AssertionError {}
