/**
 * The cluster never assigns the upper half of the keyspace ids, so no client can name these keyspaces. Their
 * rows are ordinary values, which the log, snapshots and splits carry like any others.
 *
 * The highest id holds the import marks (`import-mark.ts`). The others hold receipts (`open-receipts.ts`).
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { FIRST_HIDDEN } from "../../../protocol/log/receipt-keyspaces.ts";

export { holdsReceipts, ownerOf, receiptsOf } from "../../../protocol/log/receipt-keyspaces.ts";

export function isHidden(keyspace: KeyspaceId | undefined): boolean {
  return keyspace !== undefined && keyspace >= FIRST_HIDDEN;
}
