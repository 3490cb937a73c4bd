/** Converts between a stored stream and `RdbStream`. */

import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { LOWEST_LIMITS } from "../../../protocol/step-limits.ts";
import { transactionTooLarge } from "../../data/errors.ts";
import { decodeFields, encodeFields } from "../../data/stream/entry.ts";
import { type Consumer, ConsumerGroup } from "../../data/stream/group.ts";
import { Producers } from "../../data/stream/producers.ts";
import type { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Item } from "../../data/tree/fields.ts";
import { type BuildLimit, checked } from "./build-limit.ts";
import {
  type RdbConsumer,
  type RdbEntry,
  type RdbGroup,
  type RdbIdempotence,
  type RdbPending,
  type RdbStream,
  withLeaves,
} from "./value.ts";

export function loadStream(transaction: Transaction, stream: Stream): RdbStream {
  const producers = new Producers(transaction, stream);
  const { lastId, maxDeletedId, entriesAdded } = stream;
  return {
    type: "stream",
    elements: withLeaves(loadEntries(stream), stream.entries.range(stream.span), 0, true),
    state: () => ({
      lastId,
      maxDeletedId,
      entriesAdded,
      groups: Array.from(ConsumerGroup.all(stream), loadGroup),
      idempotence: producers.isStored ? loadIdempotence(producers) : undefined,
    }),
  };
}

/** Reads all of `value` into an empty stream, and returns that. */
export function fillStream(
  transaction: Transaction,
  stream: Stream,
  value: RdbStream,
  limit: BuildLimit,
): Stream {
  stream.fill(limit.take(encodeEntries(value.elements)));
  const state = value.state();
  stream.lastId = state.lastId;
  stream.maxDeletedId = state.maxDeletedId;
  stream.entriesAdded = state.entriesAdded;
  for (const { name, lastId, entriesRead, consumers } of limit.take(state.groups)) {
    const group = ConsumerGroup.create(stream, checked(name), lastId, entriesRead);
    for (const { name: owner, seenMs, activeMs, pending } of limit.take(consumers)) {
      const consumer = group.createConsumer(checked(owner), seenMs, activeMs);
      for (const { id, deliveredMs, deliveries } of limit.take(pending)) {
        group.assign(id, consumer, deliveredMs, deliveries);
      }
    }
  }
  if (state.idempotence !== undefined)
    fillProducers(new Producers(transaction, stream), state.idempotence, limit);
  return stream;
}

function fillProducers(
  target: Producers,
  { producers, ...settings }: RdbIdempotence,
  limit: BuildLimit,
): void {
  target.settings = settings;
  for (const { name, records } of limit.take(producers))
    for (const record of limit.take(records)) target.record(checked(name), checked(record.name), record.id);
  // `record` has counted the messages again.
  target.settings = settings;
  target.save();
}

function loadIdempotence(source: Producers): RdbIdempotence {
  const producers = source.list().flatMap(({ count, load }) => (count > 0 ? [load()] : []));
  return { ...source.settings, producers: [...producers] };
}

function* loadEntries({ entries, span }: Stream): Generator<RdbEntry, void> {
  for (const cursor = entries.range(span); cursor.next(); ) {
    yield { id: entries.keyOf(cursor), fields: decodeFields(cursor.value()) };
  }
}

function loadGroup(group: ConsumerGroup): RdbGroup {
  const { name, lastId, entriesRead } = group;
  const consumers = Array.from(group.consumers(), (consumer) => loadConsumer(group, consumer));
  return { name, lastId, entriesRead, consumers };
}

function loadConsumer(group: ConsumerGroup, consumer: Consumer): RdbConsumer {
  const owned = group.pendingOf(consumer);
  const pending: RdbPending[] = [];
  for (const cursor = owned.range(); cursor.next(); ) {
    const id = owned.keyOf(cursor);
    const { deliveredMs, deliveries } = group.findPending(id)!;
    pending.push({ id, deliveredMs, deliveries });
  }
  return { ...consumer, pending };
}

/**
 * The entries of a node share their field names, so a short payload can hold far more bytes than a
 * transaction.
 */
function* encodeEntries(entries: Iterable<RdbEntry>): Generator<Item, void> {
  let bytes = 0;
  for (const { id, fields } of entries) {
    const encoded = checked(encodeFields(fields));
    bytes += encoded.length;
    if (bytes > CALL_BYTES_MAX) throw transactionTooLarge(LOWEST_LIMITS);
    yield { key: id, value: encoded };
  }
}
