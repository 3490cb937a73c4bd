/** The commands that create a key, in pieces that each fit into a transaction. */
import { formatId, MIN_ID } from "../../../data/stream/id.ts";
import { encodePayload, resultOf } from "../../../redis/rdb/dump-payload.ts";
import type { RdbGroup, RdbHash, RdbStream, RdbStreamState, RdbValue } from "../../../redis/rdb/value.ts";
import { scoreText } from "../../values.ts";
import { type Words, wordsOf } from "./units.ts";

const PIECE_ITEMS = 2000;
const PIECE_BYTES = 512 * 1024;
/** RESTORE takes this many pending entries of a stream well within its limits. */
const RESTORED_PENDING_MAX = 50_000;

/** The key must not exist. Each call of `open` reads the value from its start. */
export function* commandsOfValue(
  key: Uint8Array,
  open: () => RdbValue,
  deadlineMs: number | undefined,
): Generator<Words, void> {
  const value = open();
  switch (value.type) {
    case "string":
      yield wordsOf("SET", key, value.bytes, ...(deadlineMs === undefined ? [] : ["PXAT", deadlineMs]));
      return;
    case "list":
    case "set":
      yield* inPieces(wordsOf(value.type === "list" ? "RPUSH" : "SADD", key), value.elements, (element) => [
        element,
      ]);
      break;
    case "hash":
      yield* inPieces(wordsOf("HSET", key), value.elements, ([field, bytes]) => [field, bytes]);
      for (const [field, , atMs] of value.hasDeadlines ? (open() as RdbHash).elements : [])
        if (atMs !== undefined) yield wordsOf("HPEXPIREAT", key, atMs, "FIELDS", 1, field);
      break;
    case "zset":
      yield* inPieces(wordsOf("ZADD", key), value.elements, ({ member, score }) =>
        wordsOf(scoreText(score), member),
      );
      break;
    case "stream":
      yield* commandsOfStream(key, open as () => RdbStream);
  }
  if (deadlineMs !== undefined) yield wordsOf("PEXPIREAT", key, deadlineMs);
}

/** Commands that begin with `head`, and together have the words of all items. */
export function* inPieces<Item>(
  head: Words,
  items: Iterable<Item>,
  wordsOfItem: (item: Item) => Words,
): Generator<Words, void> {
  let args = [...head];
  let count = 0;
  let bytes = 0;
  for (const item of items) {
    for (const word of wordsOfItem(item)) {
      args.push(word);
      bytes += word.length;
    }
    if (++count < PIECE_ITEMS && bytes < PIECE_BYTES) continue;
    yield args;
    args = [...head];
    count = 0;
    bytes = 0;
  }
  if (count > 0) yield args;
}

/** The groups come first, because only RESTORE sets the times of consumers, or makes a deleted entry pending. */
function* commandsOfStream(key: Uint8Array, open: () => RdbStream): Generator<Words, void> {
  const { lastId, entriesAdded, maxDeletedId, groups } = stateOf(open());
  const claimed = claimedEntries(groups, open);
  const restored = groups.map((group) => ({
    ...group,
    consumers: group.consumers.map((one) => ({
      ...one,
      pending: one.pending.filter(({ id }) => !claimed.has(formatId(id))),
    })),
  }));
  const state = { lastId: MIN_ID, maxDeletedId: MIN_ID, entriesAdded: 0, groups: restored };
  yield wordsOf(
    "RESTORE",
    key,
    0,
    resultOf(encodePayload({ type: "stream", elements: [], state: () => state }, 11)),
  );
  for (const { id, fields } of open().elements) yield wordsOf("XADD", key, formatId(id)).concat(fields);
  for (const { name, consumers } of groups) {
    for (const consumer of consumers) {
      for (const { id, deliveredMs, deliveries } of consumer.pending) {
        if (!claimed.has(formatId(id))) continue;
        const options = ["TIME", deliveredMs, "RETRYCOUNT", deliveries, "FORCE", "JUSTID"];
        yield wordsOf("XCLAIM", key, name, consumer.name, 0, formatId(id), ...options);
      }
    }
  }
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

function stateOf(stream: RdbStream): RdbStreamState {
  for (const _ of stream.elements);
  return stream.state();
}

/** The ids of the pending entries that XCLAIM must add, because they are too many for RESTORE. */
function claimedEntries(groups: readonly RdbGroup[], open: () => RdbStream): ReadonlySet<string> {
  const pending = groups.flatMap(({ consumers }) => consumers.flatMap((consumer) => consumer.pending));
  const claimed = new Set<string>();
  if (pending.length <= RESTORED_PENDING_MAX) return claimed;
  const ids = new Set(pending.map(({ id }) => formatId(id)));
  for (const { id } of open().elements) if (ids.has(formatId(id))) claimed.add(formatId(id));
  return claimed;
}
