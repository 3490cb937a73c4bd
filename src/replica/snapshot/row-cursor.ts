import type { RowWriter, SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import type { EngineIterator } from "../../storage/engine.ts";
import { DATA_PREFIX_BYTES, pagePartsOf, partsOf, SECTIONS } from "../state/engine-keys.ts";
import { receiptsOf } from "../state/hidden-keyspaces.ts";
import { keyspaceAt, shardAt } from "../state/keyspace-shards.ts";
import type { ReceiptsDump } from "../state/open-receipts.ts";
import type { FrozenSpace } from "./frozen-space.ts";

const IN_ENGINE = new Uint8Array(0);

/** Reads the open receipts, values and pages of a group for a backup. `close` releases its `space`. */
export class RowCursor {
  readonly #space: FrozenSpace;
  /**
   * By shard. All are opened at the start, because the engine may later drop keys that expire after the
   * snapshot.
   */
  readonly #iterators: readonly EngineIterator[];
  /** By shard: the receipts that are still to be read, the oldest last. */
  readonly #receipts: ReadonlyMap<ShardId, SnapshotRow[]>;
  #offset = 0;

  constructor(space: FrozenSpace, receipts: ReceiptsDump, logTimeMs: number) {
    this.#receipts = Map.groupBy(receipts.map(rowOfReceipt).reverse(), ({ shard }) => shard);
    this.#space = space;
    this.#iterators = space.iterate(logTimeMs);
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
      const shard = shardId(this.#space.shards.first + this.#offset);
      const row = this.#receipts.get(shard)?.pop() ?? (iterator.next() ? rowOf(shard, iterator) : undefined);
      if (row === undefined) {
        iterator.close();
        this.#offset++;
      } else writer.add(row);
      if (iterator.shouldYield) break;
    }
    return true;
  }

  close(): void {
    for (const iterator of this.#iterators.slice(this.#offset)) iterator.close();
    this.#space.release();
  }
}

/**
 * The row of a receipt that is stored in the engine has no value, and only gives its position in the order of
 * the pops. The receipt comes again among the shard's values.
 */
function rowOfReceipt([name, place, , , row]: ReceiptsDump[number]): SnapshotRow {
  return {
    kind: "value",
    shard: shardAt(place),
    keyspace: receiptsOf(keyspaceAt(place)),
    key: bytesOfName(name),
    value: row ?? IN_ENGINE,
    deadline: 0,
    revision: 0,
    isCollection: false,
  };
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
