import { savedMsOf } from "../../../protocol/import-marks.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { shardsIn } from "../../../protocol/shard-range.ts";
import type { GroupData } from "../../replica/state/group-data.ts";
import { importMarkOf } from "../../replica/state/import-mark.ts";
import { damageOf, StorageError } from "../../storage/storage-error.ts";

/** What the import marks of some groups say. `undefined`: they have none. */
export function importStatus(groups: readonly GroupData[], wallMs: number): NodeStatus["import"] {
  try {
    const marks = groups
      .filter((data) => data.importKind !== "none")
      .flatMap((data) => shardsIn(data.shards).map((shard) => importMarkOf(data, shard)));
    if (marks.length === 0) return undefined;
    return {
      isReadOnly: groups.some((data) => data.importKind === "readOnly"),
      idleMs: Math.max(0, Math.round(wallMs - Math.max(...marks.map(savedMsOf)))),
    };
  } catch (error) {
    // The node is stopping, or a request will report the damaged table.
    if (error instanceof StorageError || damageOf(error) !== undefined) return undefined;
    throw error;
  }
}
