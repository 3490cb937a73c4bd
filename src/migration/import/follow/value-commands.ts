/** The commands that create a key, in pieces that each fit into a transaction. */
import { compareIds, formatId, MIN_ID, type StreamId } from "../../../data/stream/id.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { encodePayload, resultOf } from "../../../redis/rdb/dump-payload.ts";
import {
  isChunked,
  type RdbEntry,
  type RdbGroup,
  type RdbHash,
  type RdbIdempotence,
  type RdbPending,
  type RdbStream,
  type RdbStreamState,
  type RdbValue,
} from "../../../redis/rdb/value.ts";
import type { RdbVersion } from "../../../redis/rdb/value-writer.ts";
import { additionOf, loadingCommands, unpack } from "../../values.ts";
import { upper, type Words, wordsOf } from "./units.ts";

const PIECE_ITEMS = 2000;
const PIECE_BYTES = 512 * 1024;
/** RESTORE takes this many pending entries of a stream well within its limits. */
const RESTORED_PENDING_MAX = 50_000;

/**
 * The key must not exist. Each call of `open` reads the value from its start. `version`: the newest version
 * of payloads that the target reads.
 */
export function* commandsOfValue(
  key: Uint8Array,
  open: () => RdbValue,
  deadlineMs: number | undefined,
  version: RdbVersion = 11,
): Generator<Words, void> {
  const value = open();
  if (value.type === "string") {
    yield wordsOf("SET", key, value.bytes, ...(deadlineMs === undefined ? [] : ["PXAT", deadlineMs]));
    return;
  }
  if (value.type === "stream") yield* commandsOfStream(key, open as () => RdbStream, version);
  else if (value.type === "json" || isChunked(value)) yield* loadingCommands(key, value);
  else {
    const { command, items } = additionOf(value);
    yield* inPieces(wordsOf(command, key), items, (words) => words);
  }
  if (value.type === "hash" && value.hasDeadlines) {
    for (const [field, , atMs] of (open() as RdbHash).elements)
      if (atMs !== undefined) yield wordsOf("HPEXPIREAT", key, atMs, "FIELDS", 1, field);
  }
  if (deadlineMs !== undefined) yield wordsOf("PEXPIREAT", key, deadlineMs);
}

/** The command that replaces a key with a result of DUMP. `deadlineMs`: 0 for none. */
export function restoring(key: Uint8Array, payload: Uint8Array, deadlineMs: number): Words {
  return wordsOf("RESTORE", key, deadlineMs, payload, "ABSTTL", "REPLACE");
}

/** Whether `restoring` has made the command. */
export function isRestoring(args: Words): boolean {
  return upper(args[0]) === "RESTORE" && upper(args[5]) === "REPLACE";
}

/**
 * Has the effect of a result of `restoring`, whatever its payload expands to. Throws `RdbError` or `Refusal`.
 */
export function* piecesOfRestore([, key, deadlineMs, payload]: Words): Generator<Words, void> {
  yield wordsOf("DEL", key!);
  const open = (): RdbValue => unpack({ type: "payload", payload: payload! });
  yield* commandsOfValue(key!, open, Number(fromUtf8(deadlineMs!)) || undefined);
}

/** Commands that begin with `head`, and together have the words of all items. */
export function* inPieces<Item>(
  head: Words,
  items: Iterable<Item>,
  wordsOfItem: (item: Item) => Words,
  itemsMax = PIECE_ITEMS,
): Generator<Words, void> {
  let args = [...head];
  let count = 0;
  let bytes = 0;
  for (const item of items) {
    for (const word of wordsOfItem(item)) {
      args.push(word);
      bytes += word.length;
    }
    if (++count < itemsMax && bytes < PIECE_BYTES) continue;
    yield args;
    args = [...head];
    count = 0;
    bytes = 0;
  }
  if (count > 0) yield args;
}

/**
 * The groups come first, because only RESTORE sets the times of consumers, or makes a deleted entry pending.
 * Redis, whose `version` is 10, also gets the idempotent producers that way. It lacks FORCE, but has no limit
 * on RESTORE.
 */
function* commandsOfStream(
  key: Uint8Array,
  open: () => RdbStream,
  version: RdbVersion,
): Generator<Words, void> {
  const { lastId, entriesAdded, maxDeletedId, groups, idempotence } = stateOf(open());
  const { claimed, trimmed } = claimedEntries(groups, open);
  const restored = groups.map((group) => ({
    ...group,
    consumers: group.consumers.map((one) => ({
      ...one,
      pending: one.pending.filter(({ id }) => !claimed.has(formatId(id))),
    })),
  }));
  // From Redis 8.10 on, no group may have read more entries than were added. XSETID corrects the count.
  const read = groups.reduce((most, { entriesRead }) => Math.max(most, entriesRead), 0);
  const state = {
    lastId: MIN_ID,
    maxDeletedId: MIN_ID,
    entriesAdded: read,
    groups: restored,
    ...(version === 10 && { idempotence }),
  };
  yield wordsOf(
    "RESTORE",
    key,
    0,
    resultOf(encodePayload({ type: "stream", elements: [], state: () => state }, version)),
  );
  if (idempotence !== undefined && version !== 10) yield* producerCommands(key, idempotence);
  for (const id of trimmed) yield wordsOf("XADD", key, formatId(id), "", "");
  let length = 0;
  for (const command of entryCommands(key, open().elements)) {
    yield command;
    length++;
  }
  for (const { name, consumers } of groups) {
    for (const consumer of consumers) {
      const pending = consumer.pending.filter(({ id }) => claimed.has(formatId(id)));
      yield* claims(wordsOf("XCLAIM", key, name, consumer.name, 0), pending);
    }
  }
  for (let left = trimmed.length; left > 0; left -= PIECE_ITEMS)
    yield wordsOf("XTRIM", key, "MAXLEN", length + Math.max(0, left - PIECE_ITEMS));
  yield wordsOf(
    "XSETID",
    key,
    formatId(lastId),
    "ENTRIESADDED",
    entriesAdded,
    "MAXDELETEDID",
    formatId(maxDeletedId),
  );
}

export function* entryCommands(key: Uint8Array, entries: Iterable<RdbEntry>): Generator<Words, void> {
  for (const { id, fields } of entries) yield wordsOf("XADD", key, formatId(id)).concat(fields);
}

/**
 * For Flotilla. The commands may be repeated. They leave out the counts of earlier messages and duplicates.
 */
export function* producerCommands(key: Uint8Array, idempotence: RdbIdempotence): Generator<Words, void> {
  const { durationSeconds, recordsMax, producers } = idempotence;
  yield wordsOf("XCFGSET", key, "IDMP-DURATION", durationSeconds, "IDMP-MAXSIZE", recordsMax);
  for (const { name: producer, records } of producers)
    for (const { name, id } of records)
      yield wordsOf("XIDMPRECORD", key, producer, name, formatId(id), "FORCE");
}

/** Whether a stream has too many pending entries for RESTORE. */
export function needsClaims({ groups }: Pick<RdbStreamState, "groups">): boolean {
  const consumers = groups.flatMap((group) => group.consumers);
  return consumers.reduce((sum, { pending }) => sum + pending.length, 0) > RESTORED_PENDING_MAX;
}

/** Entries that were delivered together share a command. */
function* claims(head: Words, pending: readonly RdbPending[]): Generator<Words, void> {
  for (const entries of Map.groupBy(pending, (one) => `${one.deliveredMs} ${one.deliveries}`).values()) {
    const { deliveredMs, deliveries } = entries[0]!;
    const options = wordsOf("TIME", deliveredMs, "RETRYCOUNT", deliveries, "FORCE", "JUSTID");
    for (const args of inPieces(head, entries, ({ id }) => wordsOf(formatId(id)))) yield args.concat(options);
  }
}

function stateOf(stream: RdbStream): RdbStreamState {
  for (const _ of stream.elements);
  return stream.state();
}

/**
 * `claimed`: the ids of the pending entries that XCLAIM must add, because they are too many for RESTORE.
 * `trimmed`: those of them that precede the stream's first entry, in order. XCLAIM needs a placeholder for
 * each.
 */
function claimedEntries(
  groups: readonly RdbGroup[],
  open: () => RdbStream,
): { readonly claimed: ReadonlySet<string>; readonly trimmed: readonly StreamId[] } {
  if (!needsClaims({ groups })) return { claimed: new Set(), trimmed: [] };
  const pending = groups.flatMap(({ consumers }) => consumers.flatMap((consumer) => consumer.pending));
  const ids = new Map(pending.map(({ id }) => [formatId(id), id]));
  const [first] = open().elements;
  const trimmed = [...ids.values()].filter((id) => first === undefined || compareIds(id, first.id) < 0);
  const claimed = new Set(trimmed.map(formatId));
  for (const { id } of open().elements) if (ids.has(formatId(id))) claimed.add(formatId(id));
  return { claimed, trimmed: trimmed.sort(compareIds) };
}
