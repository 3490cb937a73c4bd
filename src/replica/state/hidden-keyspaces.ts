/**
 * The cluster never assigns the upper half of the keyspace ids, so no client can name these keyspaces. Their
 * rows are ordinary values, which the log, snapshots and splits carry like any others.
 *
 * The highest id holds the import marks (`import-mark.ts`). The keyspace `FIRST_HIDDEN + n` holds the
 * receipts of the keyspace `n` (`open-receipts.ts`).
 */
import { type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import { MARK_KEYSPACE } from "./import-mark.ts";

const FIRST_HIDDEN = 2 ** 31;

export function isHidden(keyspace: KeyspaceId | undefined): boolean {
  return keyspace !== undefined && keyspace >= FIRST_HIDDEN;
}

export function holdsReceipts(keyspace: KeyspaceId | undefined): boolean {
  return isHidden(keyspace) && keyspace !== MARK_KEYSPACE;
}

export function receiptsOf(keyspace: KeyspaceId | undefined): KeyspaceId {
  return keyspaceId(FIRST_HIDDEN + (keyspace ?? 0));
}

/** Undoes `receiptsOf`. Returns any other keyspace unchanged. */
export function ownerOf(keyspace: KeyspaceId | undefined): KeyspaceId | undefined {
  if (!holdsReceipts(keyspace)) return keyspace;
  return keyspace === FIRST_HIDDEN ? undefined : keyspaceId(keyspace! - FIRST_HIDDEN);
}
