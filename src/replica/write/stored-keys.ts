import type { GroupData } from "../state/group-data.ts";

/** What lies below an overlay: the applied state of a group, or the keys that the coordinator has fetched. */
export interface StoredKeys
  extends Pick<
    GroupData,
    "shards" | "revision" | "draftCache" | "get" | "getPage" | "findPage" | "scan" | "isUnchanged"
  > {
  readonly withDependents: Pick<ReadonlySet<number>, "has">;
  readonly touch?: GroupData["touch"];
  readonly randomPlace?: GroupData["randomPlace"];
  readonly pages?: GroupData["pages"];
  readonly prepareScan?: GroupData["prepareScan"];
  readonly receipts?: Pick<GroupData["receipts"], "has">;
  readonly counters?: Pick<GroupData["counters"], "find" | "advanced"> | undefined;
}
