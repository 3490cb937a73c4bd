import type { RowWriter, SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import type { EngineIterator, Snapshot } from "../../storage/engine.ts";
import { DATA_PREFIX_BYTES, pagePartsOf, partsOf, SECTIONS } from "../state/engine-keys.ts";
import { holdsReceipts } from "../state/hidden-keyspaces.ts";
import type { GroupSpace } from "./group-space.ts";

/** Reads the values and pages of a group for a backup, as they were at the moment of construction. */
export class RowCursor {
  readonly #snapshot: Snapshot;
  /**
   * By shard. All are opened at the start, because the engine may later drop keys that expire after the
   * snapshot.
   */
  readonly #iterators: readonly EngineIterator[];
  readonly #first: ShardId;
  #offset = 0;

  constructor(space: GroupSpace, logTimeMs: number) {
    this.#first = space.shards.first;
    this.#snapshot = space.snapshot();
    this.#iterators = space.iterate(this.#snapshot, logTimeMs);
  }

  /**
   * Adds at most `rowsMax` rows, and stops once they have `bytesMax` bytes or the disk has blocked the turn.
   * Returns `false` at the end. Throws as engine iterators do.
   */
  read(writer: RowWriter, rowsMax: number, bytesMax: number): boolean {
    const end = writer.byteLength + bytesMax;
    for (let rows = 0; rows < rowsMax && writer.byteLength < end; rows++) {
      const iterator = this.#iterators[this.#offset];
      if (iterator === undefined) return false;
      const row = iterator.next() ? rowOf(shardId(this.#first + this.#offset), iterator) : undefined;
      if (row === undefined) {
        iterator.close();
        this.#offset++;
      } else if (!holdsReceipts(row.keyspace)) writer.add(row);
      if (iterator.shouldYield) break;
    }
    return true;
  }

  close(): void {
    for (const iterator of this.#iterators.slice(this.#offset)) iterator.close();
    this.#snapshot.release();
  }
}

/** `undefined` after the pages: a backup needs neither the replies of sessions nor the expiry index. */
function rowOf(shard: ShardId, iterator: EngineIterator): SnapshotRow | undefined {
  const { key: engineKey, value, expiresAt: deadline, revision, isCollection } = iterator;
  const section = engineKey[DATA_PREFIX_BYTES]!;
  if (section > SECTIONS.pages) return undefined;
  if (section === SECTIONS.pages) {
    const { keyspace, id, page } = pagePartsOf(engineKey);
    return { kind: "page", shard, keyspace, id, page, value };
  }
  const { keyspace, key } = partsOf(engineKey);
  return { kind: "value", shard, keyspace, key, value, deadline, revision, isCollection };
}
