/**
 * In logs and backups, the keyspace `FIRST_HIDDEN + n` holds the receipts of the keyspace `n`
 * (`src/data/receipts.ts`).
 */
import { type KeyspaceId, keyspaceId } from "../ids.ts";
import { KEYSPACE_ID_MAX } from "../limits.ts";

export const FIRST_HIDDEN = 2 ** 31;

/** The highest id holds import marks instead. */
export function holdsReceipts(keyspace: KeyspaceId | undefined): boolean {
  return keyspace !== undefined && keyspace >= FIRST_HIDDEN && keyspace !== KEYSPACE_ID_MAX;
}

export function receiptsOf(keyspace: KeyspaceId | undefined): KeyspaceId {
  return keyspaceId(FIRST_HIDDEN + (keyspace ?? 0));
}

/** Undoes `receiptsOf`. Returns any other keyspace unchanged. */
export function ownerOf(keyspace: KeyspaceId | undefined): KeyspaceId | undefined {
  if (!holdsReceipts(keyspace)) return keyspace;
  return keyspace === FIRST_HIDDEN ? undefined : keyspaceId(keyspace! - FIRST_HIDDEN);
}
