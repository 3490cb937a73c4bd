/**
 * Reads a stream: its nodes, its counters, and its consumer groups. Each newer `RDB_TYPE` of a stream adds
 * fields to the previous one.
 */

import { compareIds, ID_BYTES, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import {
  DEFAULT_SETTINGS,
  DURATION_SECONDS_MAX,
  type Producer,
  RECORDS_MAX,
} from "../../data/stream/producers.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { readSigned } from "./byte-source.ts";
import type { RdbInput } from "./primitives.ts";
import { idOfHalves, nodeEntries } from "./stream-node.ts";
import {
  malformed,
  RDB_TYPE,
  type RdbConsumer,
  type RdbEntry,
  type RdbGroup,
  type RdbIdempotence,
  type RdbPending,
  type RdbStream,
  type RdbStreamState,
} from "./value.ts";

/** The entries that were read. The ids are 0 without any. */
interface Extent {
  length: number;
  firstId: StreamId;
  topId: StreamId;
}

export function readStream(input: RdbInput, type: number): RdbStream {
  const extent: Extent = { length: 0, firstId: MIN_ID, topId: MIN_ID };
  return {
    type: "stream",
    elements: readEntries(input, extent),
    state: () => readState(input, type, extent),
  };
}

function* readEntries(input: RdbInput, extent: Extent): Generator<RdbEntry, void> {
  for (let nodes = input.count(); nodes > 0; nodes--) {
    const base = input.string();
    if (base.length !== ID_BYTES) malformed(`a stream id has ${base.length} bytes`);
    for (const entry of nodeEntries(base, input.string())) {
      if (compareIds(entry.id, extent.topId) <= 0) malformed("the ids of the stream do not ascend");
      if (extent.length++ === 0) extent.firstId = entry.id;
      extent.topId = entry.id;
      yield entry;
    }
  }
}

function readState(input: RdbInput, type: number, { length, firstId, topId }: Extent): RdbStreamState {
  const storedLength = input.count();
  const lastId = readId(input);
  if (compareIds(lastId, topId) < 0) malformed("the stream has an entry after its last id");
  const hasCounters = type >= RDB_TYPE.streamWithCounters;
  if (hasCounters) readId(input);
  const maxDeletedId = hasCounters ? readId(input) : MIN_ID;
  const entriesAdded = hasCounters ? safeInteger(input.uint64()) : length;
  if (entriesAdded < length) malformed("the stream has more entries than were added");

  /**
   * Without counters, only the position of a group at either end of the stream tells how much it has read.
   */
  const entriesUpTo = (id: StreamId): number => {
    if (length === 0 || compareIds(id, firstId) < 0) return 0;
    if (compareIds(id, lastId) === 0) return length;
    return compareIds(id, firstId) === 0 ? 1 : -1;
  };
  const groups: RdbGroup[] = [];
  for (let rest = input.count(); rest > 0; rest--) {
    const name = input.string();
    const id = readId(input);
    const entriesRead = hasCounters ? safeInteger(BigInt.asIntN(64, input.uint64()), -1) : entriesUpTo(id);
    groups.push({ name, lastId: id, entriesRead, consumers: readConsumers(input, type) });
  }
  expectDistinctNames(groups);
  const idempotence = type >= RDB_TYPE.streamWithProducers ? readIdempotence(input) : undefined;
  const wrongLength = storedLength === length ? undefined : storedLength;
  return { lastId, maxDeletedId, entriesAdded, groups, idempotence, wrongLength };
}

/** The pending entries of a group come first. Each consumer then lists the ids of its own. */
function readConsumers(input: RdbInput, type: number): RdbConsumer[] {
  const { source } = input;
  const readTime = (min = 0): number => safeInteger(readSigned(source, 8), min);
  const unowned = new Map<string, RdbPending>();
  for (let rest = input.count(); rest > 0; rest--) {
    const id = source.bytes(ID_BYTES);
    if (unowned.has(nameOfBytes(id))) malformed("an entry is pending twice");
    unowned.set(nameOfBytes(id), { id, deliveredMs: readTime(), deliveries: safeInteger(input.uint64()) });
  }
  const takePending = (): RdbPending[] => {
    const pending: RdbPending[] = [];
    for (let rest = input.count(); rest > 0; rest--) {
      const id = nameOfBytes(source.bytes(ID_BYTES));
      pending.push(unowned.get(id) ?? malformed("a consumer has an entry that is not pending"));
      unowned.delete(id);
    }
    return pending;
  };

  let consumers: RdbConsumer[] = [];
  for (let rest = input.count(); rest > 0; rest--) {
    const name = input.string();
    const seenMs = readTime();
    const activeMs = type >= RDB_TYPE.streamWithActiveTimes ? readTime(-1) : seenMs;
    consumers.push({ name, seenMs, activeMs, pending: takePending() });
  }
  expectDistinctNames(consumers);
  if (type >= RDB_TYPE.streamWithReleasedEntries) consumers = withReleased(consumers, takePending());
  if (unowned.size > 0) malformed("a pending entry has no consumer");
  return consumers;
}

/**
 * XNACK leaves entries without a consumer. XPENDING of Redis 8.8 shows an empty name for them, so that
 * consumer gets them.
 */
function withReleased(consumers: RdbConsumer[], released: RdbPending[]): RdbConsumer[] {
  if (released.length === 0) return consumers;
  const owner = consumers.find(({ name }) => name.length === 0) ?? {
    name: new Uint8Array(0),
    seenMs: 0,
    activeMs: -1,
    pending: [],
  };
  const others = consumers.filter((consumer) => consumer !== owner);
  return [{ ...owner, pending: owner.pending.concat(released) }, ...others];
}

/** Redis writes this part for every stream, also for one that has never had an idempotent producer. */
function readIdempotence(input: RdbInput): RdbIdempotence | undefined {
  const durationSeconds = input.count();
  const recordsMax = input.count();
  const producers: Producer[] = [];
  for (let rest = input.count(); rest > 0; rest--) {
    const name = input.string();
    const records: Producer["records"][number][] = [];
    for (let left = input.count(); left > 0; left--)
      records.push({ name: input.string(), id: readId(input) });
    producers.push({ name, records });
  }
  const [added, duplicates] = [safeInteger(input.uint64()), safeInteger(input.uint64())];
  return checkedIdempotence({ durationSeconds, recordsMax, added, duplicates, producers });
}

/** Throws `RdbError`. Returns `undefined` if it equals that of a new stream. */
export function checkedIdempotence(idempotence: RdbIdempotence): RdbIdempotence | undefined {
  const { durationSeconds, recordsMax, added, producers } = idempotence;
  if (
    durationSeconds < 1 ||
    durationSeconds > DURATION_SECONDS_MAX ||
    recordsMax < 1 ||
    recordsMax > RECORDS_MAX
  )
    malformed("a setting of the idempotent producers is out of range");
  if (
    producers.some(({ name, records }) => name.length === 0 || records.some((one) => one.name.length === 0))
  )
    malformed("an idempotent producer or its message has an empty name");
  const isDefault =
    durationSeconds === DEFAULT_SETTINGS.durationSeconds && recordsMax === DEFAULT_SETTINGS.recordsMax;
  return isDefault && added === 0 && producers.length === 0 ? undefined : idempotence;
}

function expectDistinctNames(named: readonly { readonly name: Uint8Array }[]): void {
  const names = new Set(named.map(({ name }) => nameOfBytes(name)));
  if (names.size < named.length) malformed("two groups or consumers have the same name");
}

function readId(input: RdbInput): StreamId {
  return idOfHalves(input.uint64(), input.uint64());
}

function safeInteger(value: number | bigint, min = 0): number {
  return Math.max(min, Math.min(Number(value), Number.MAX_SAFE_INTEGER));
}
