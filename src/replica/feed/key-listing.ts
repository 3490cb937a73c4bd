/** The start of a watch: a group's current position, and optionally its keys at exactly that position. */

import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { encodeChange } from "../../../protocol/client/feed-codec.ts";
import type { WatchStart } from "../../../protocol/client/feed-messages.ts";
import { slotOfFilter } from "../../../protocol/client/key-filter.ts";
import { decodeKey } from "../../../protocol/client/request-fields.ts";
import { errorResponse, ProtocolError } from "../../../protocol/errors.ts";
import { shardId } from "../../../protocol/ids.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { hasShard, type ShardRange, shardRange } from "../../../protocol/shard-range.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import { typeOf } from "../../data/collection-header.ts";
import { deadlineOnWall, hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { compareBytes, prefixEnd } from "../../lib/bytes.ts";
import type { EngineIterator, Snapshot } from "../../storage/engine.ts";
import type { KeyLayout } from "../group-scope.ts";
import type { ReadTime } from "../read/read-transaction.ts";
import { SKIPPED_KEYS_PER_STEP } from "../read/scan-page.ts";
import type { ScanSnapshots } from "../read/scan-snapshots.ts";
import { prefixBytesOf } from "../state/engine-keys.ts";
import { FIRST_REVISION, type GroupData } from "../state/group-data.ts";
import type { FeedSizes } from "./feed-sizes.ts";
import type { CurrentTime } from "./key-change.ts";

export interface KeyListingDependencies {
  readonly data: GroupData;
  readonly snapshots: Pick<ScanSnapshots, "open" | "renew" | "shortenLease">;
  readonly layout: KeyLayout;
  readonly history: () => string;
  readonly feedSizes: FeedSizes;
}

/** Where a listing continues. The client passes it back unread. */
interface Cursor {
  readonly snapshot: number;
  /**
   * The position of the snapshot, and what must not have changed for its engine keys to be those of the
   * group.
   */
  readonly index: number;
  readonly end: number;
  readonly bank: number;
  readonly shard: number;
  readonly key: Uint8Array;
}

const PAGE_KEYS_MAX = 2048;
const LEASE_MS = 60_000;
const LAST_LEASE_MS = 5_000;
const NO_BYTES = new Uint8Array(0);

const NO_REVISIONS = errorResponse("UNAVAILABLE", "the group has not started its revisions yet; try again");
const GONE = errorResponse(
  "SNAPSHOT_GONE",
  `the snapshot of the current keys is gone: the group has another leader, or no page was read for ${LEASE_MS / 1000} seconds`,
);

export function startWatch(
  deps: KeyListingDependencies,
  request: WatchStart,
  time: Readonly<ReadTime>,
): ClientResponse {
  const { index: applied, logMs } = time;
  const { data, snapshots } = deps;
  // Until then the log may get commands, whose effects it does not tell.
  if (data.revision === 0) return NO_REVISIONS;
  const { shards, bank } = data;
  const page = (index: number, body: Uint8Array, cursor?: Uint8Array): ClientResponse => {
    const next = { shards, index, offset: 0 };
    return { kind: "changes", history: deps.history(), next, completeMs: 0, isCut: false, cursor, body };
  };
  if (request.cursor === undefined) return page(applied + 1, NO_BYTES);

  const writer = new ByteWriter();
  if (request.cursor.length === 0) {
    const rest = list(deps, request, { shard: 0, key: request.key }, { logMs }, time, writer);
    if (rest === undefined) return page(applied + 1, writer.view());
    const opened = snapshots.open(shards.first, request.keyspace, LEASE_MS, logMs);
    if (opened.kind !== "snapshot") return opened;
    const cursor = { snapshot: opened.snapshot, index: applied + 1, end: shards.end, bank, ...rest };
    return page(cursor.index, writer.view(), encodeCursor(cursor));
  }
  const cursor = decodeCursor(request.cursor);
  if (cursor === undefined)
    return errorResponse("BAD_REQUEST", "the cursor is not one that a node has returned");
  const leased = snapshots.renew(cursor.snapshot, shards.first, request.keyspace);
  if (leased === undefined || cursor.end !== shards.end || cursor.bank !== bank) return GONE;
  const rest = list(deps, request, cursor, leased, time, writer);
  // The client may ask for the last page again.
  if (rest === undefined) snapshots.shortenLease(cursor.snapshot, LAST_LEASE_MS);
  return page(cursor.index, writer.view(), rest && encodeCursor({ ...cursor, ...rest }));
}

type Place = Pick<Cursor, "shard" | "key">;

/**
 * Writes a page of keys, shard by shard. Returns where the next page begins; `undefined`: this is the last.
 */
function list(
  deps: KeyListingDependencies,
  request: WatchStart,
  from: Place,
  { snapshot, logMs }: { readonly snapshot?: Snapshot; readonly logMs: number },
  now: CurrentTime,
  writer: ByteWriter,
): Place | undefined {
  const { key: first, isPrefix, keyspace } = request;
  const end = isPrefix ? prefixEnd(first) : keyAfter(first);
  const shards = shardsToList(deps, request);
  let keys = 0;
  for (let shard = Math.max(from.shard, shards.first); shard < shards.end; shard++) {
    // A cursor must not reach keys outside of the filter, which is what permissions are checked for.
    const start = shard === from.shard && compareBytes(from.key, first) > 0 ? from.key : first;
    using iterator = deps.data.iterate(
      shardId(shard),
      keyspace,
      start,
      end,
      logMs,
      SKIPPED_KEYS_PER_STEP,
      snapshot,
    );
    while (iterator.next()) {
      const key = iterator.keyBytes.slice(iterator.keyStart + prefixBytesOf(keyspace), iterator.keyEnd);
      const yields = keys > 0 && iterator.shouldYield;
      if (keys++ === PAGE_KEYS_MAX || yields || writer.length >= deps.feedSizes.pageBytes)
        return { shard, key };
      if (!hasExpired(endOf(iterator), logMs)) encodeKey(writer, key, iterator, now);
    }
    if (iterator.isInterrupted) return { shard, key: iterator.key.slice(prefixBytesOf(keyspace)) };
  }
  return undefined;
}

function shardsToList({ data, layout }: KeyListingDependencies, request: WatchStart): ShardRange {
  const slot = (request.keyspace && layout.slotOfKeyspace(request.keyspace)) ?? slotOfFilter(request);
  const shard = slot === undefined ? undefined : shardOfSlot(slot, layout.shards);
  return shard !== undefined && hasShard(data.shards, shard) ? shardRange(shard) : data.shards;
}

function encodeKey(writer: ByteWriter, key: Uint8Array, entry: EngineIterator, now: CurrentTime): void {
  const { isCollection } = entry;
  encodeChange(writer, {
    kind: isCollection ? "update" : "put",
    index: 0,
    offset: 0,
    revision: Math.max(entry.revision, FIRST_REVISION),
    key,
    operation: NO_EVENT,
    type: typeOf(entry),
    value: isCollection ? undefined : entry.value,
    deadline: deadlineOnWall(entry.expiresAt, now.clockMs, now.wallMs),
  });
}

function encodeCursor({ snapshot, index, end, bank, shard, key }: Cursor): Uint8Array {
  const writer = new ByteWriter();
  for (const number of [snapshot, index, end, bank, shard]) writer.uint(number);
  writer.bytes(key);
  return writer.copy();
}

function decodeCursor(bytes: Uint8Array): Cursor | undefined {
  const reader = new CborReader(bytes);
  try {
    return {
      snapshot: reader.uint(),
      index: reader.uint(),
      end: reader.uint(),
      bank: reader.uint(),
      shard: reader.uint(),
      key: decodeKey(reader),
    };
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}
