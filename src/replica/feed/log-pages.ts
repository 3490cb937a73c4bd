/** Reads pages of changes from the applied entries of a group's log. */

import { ByteWriter } from "../../../protocol/cbor.ts";
import { encodeChange } from "../../../protocol/client/feed-codec.ts";
import type { Changes, FeedPosition, Flush } from "../../../protocol/client/feed-messages.ts";
import { logIndex, type ShardId } from "../../../protocol/ids.ts";
import type { Effects } from "../../../protocol/log/effects.ts";
import { encodeLoggedRecord, type LoggedRecord } from "../../../protocol/log/logged-record.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import type { LogReader } from "../../raft/types.ts";
import { EntryReader } from "../state/entry-codec.ts";
import { loggedBytesOf } from "../write/compact-mutations.ts";
import type { FeedSizes } from "./feed-sizes.ts";
import { FilterIndex } from "./filter-index.ts";
import { type CurrentTime, keyChangeOf } from "./key-change.ts";

export interface LogPage {
  readonly next: FeedPosition;
  readonly isCut: boolean;
  /** Borrowed until the next page is read. */
  readonly body: Uint8Array;
  /** The latest time of the entries that were read. */
  readonly timeMs: number;
  /** The commit time of the last part of a transaction across groups in the page; 0: there is none. */
  readonly commitMs: number;
  /** The work that the page took, in bytes of entries. */
  readonly cost: number;
}

type DecodedRecord = Effects & Pick<LoggedRecord, "commitMs">;

interface DecodedEntry {
  readonly data: Uint8Array;
  readonly timeMs: number;
  readonly records: readonly DecodedRecord[];
  readonly splitAt: ShardId | undefined;
}

/** A page reads at most this much of the log, or one entry. */
const READ_BYTES = 256 * 1024;
const PAGE_ENTRIES_MAX = 512;
const ENTRY_COST = READ_BYTES / PAGE_ENTRIES_MAX;
/** An upper bound of what a mutation takes besides `loggedBytesOf`. */
const MUTATION_BYTES = 64;
/** About five seconds. */
const LONG_ENTRY_TICKS = 100;
const NO_ENTRY: DecodedEntry = { data: new Uint8Array(0), timeMs: 0, records: [], splitAt: undefined };

export class LogPages {
  readonly #sizes: FeedSizes;
  readonly #expect: (bytes: number) => void;
  readonly #writer = new ByteWriter();
  readonly #reader = new EntryReader();
  /** Watchers that are up to date all read the same entry. */
  #last = NO_ENTRY;
  /** The last entry that takes several pages. Reading and decoding it for each would take quadratic time. */
  #long: { readonly log: LogReader; readonly entry: Entry; readonly decoded: DecodedEntry } | undefined;
  #idleTicks = 0;

  /** `expect` is called with the size of each entry before it is decoded. */
  constructor(sizes: FeedSizes, expect: (bytes: number) => void) {
    this.#sizes = sizes;
    this.#expect = expect;
  }

  /** To be called between turns. Frees the last page, and a long entry that no longer has readers. */
  tick(): void {
    this.#writer.reset();
    if (++this.#idleTicks > LONG_ENTRY_TICKS) this.#long = undefined;
  }

  /** Reads from `from`, which the log must have, up to the entry `applied` at most. */
  read(log: LogReader, applied: number, request: Changes, from: FeedPosition, now: CurrentTime): LogPage {
    const writer = this.#writer;
    const { shards } = from;
    const { pageBytes, cutBytes } = this.#sizes;
    const end = Math.min(applied + 1, from.index + PAGE_ENTRIES_MAX);
    const long = this.#long?.log === log && from.index <= applied ? this.#long.entry : undefined;
    const entries =
      long?.index === from.index ? [long] : log.entries(logIndex(from.index), logIndex(end), READ_BYTES);
    let addRecord = request.filters === undefined ? addMutations : undefined;
    let timeMs = 0;
    let commitMs = 0;
    let cost = 0;
    const page = (next: FeedPosition, isCut = false): LogPage => ({
      next,
      isCut,
      body: writer.view(),
      timeMs,
      commitMs,
      cost,
    });
    writer.reset();
    for (const entry of entries) {
      const { index } = entry;
      const decoded = this.#decoded(log, entry);
      const skipped = index === from.index ? from.offset : 0;
      timeMs = Math.max(timeMs, decoded.timeMs);
      cost += ENTRY_COST + entry.data.length;
      if (decoded.splitAt !== undefined && decoded.splitAt < shards.end)
        return page({ shards: shardRange(shards.first, decoded.splitAt), index: index + 1, offset: 0 });
      let offset = 0;
      for (const record of decoded.records) {
        const { length } = record.mutations;
        if (offset + length > skipped) {
          if (writer.length >= pageBytes) return page({ shards, index, offset });
          const first = Math.max(0, skipped - offset);
          commitMs = record.commitMs ?? commitMs;
          addRecord ??= changeAdder(request, now);
          const added = addRecord(writer, record, first, { index, offset, timeMs: decoded.timeMs }, cutBytes);
          if (added < length) return page({ shards, index, offset: offset + added }, true);
        }
        offset += length;
      }
    }
    return page(entries.length === 0 ? from : { shards, index: from.index + entries.length, offset: 0 });
  }

  #decoded(log: LogReader, entry: Entry): DecodedEntry {
    if (entry.data.length <= this.#sizes.cutBytes) {
      if (entry.data !== this.#last.data) this.#last = this.#decode(entry);
      return this.#last;
    }
    this.#idleTicks = 0;
    if (entry !== this.#long?.entry) this.#long = { log, entry, decoded: this.#decode(entry) };
    return this.#long.decoded;
  }

  #decode({ kind, data }: Entry): DecodedEntry {
    if (kind !== "commands") return NO_ENTRY;
    this.#expect(data.length);
    const reader = this.#reader;
    const records: DecodedRecord[] = [];
    let commitMs: number | undefined;
    let splitAt: ShardId | undefined;
    reader.open(data);
    for (let command = reader.next(); command !== undefined; command = reader.next()) {
      if (command.kind === "effects")
        records.push(commitMs === undefined ? command : { ...command, commitMs });
      else if (command.kind === "split") splitAt = command.at;
      const batchCommand = command.kind === "batchCommand" ? command.command : undefined;
      commitMs = batchCommand?.kind === "commitTime" ? batchCommand.timeMs : undefined;
    }
    return { data, timeMs: reader.timeMs, records, splitAt };
  }
}

/**
 * Writes a record from its mutation `first` on. Returns the number of the first mutation that did not fit.
 */
type RecordAdder = (
  writer: ByteWriter,
  record: DecodedRecord,
  first: number,
  start: { readonly index: number; readonly offset: number; readonly timeMs: number },
  cutBytes: number,
) => number;

const addMutations: RecordAdder = (writer, record, first, { index, timeMs }, cutBytes) => {
  const { revision, mutations } = record;
  const commitMs = first === 0 ? record.commitMs : undefined;
  let end = first;
  for (let bytes = 0; end < mutations.length && bytes < cutBytes; end++)
    bytes += MUTATION_BYTES + loggedBytesOf(mutations[end]!);
  encodeLoggedRecord(writer, { index, timeMs, revision, mutations: mutations.slice(first, end), commitMs });
  return end;
};

function changeAdder({ filters = [], keyspace }: Changes, now: CurrentTime): RecordAdder {
  const selected = new FilterIndex<undefined>();
  for (const filter of filters) selected.add(keyspace, filter, undefined);
  return (writer, { revision, mutations }, first, { index, offset }, cutBytes) => {
    for (let at = first; at < mutations.length; at++) {
      const mutation = mutations[at]!;
      if (mutation.keyspace !== keyspace) continue;
      const after = offset + at + 1;
      const change = isKeyMutation(mutation)
        ? selected.match(keyspace, mutation.key) && keyChangeOf(mutations, at, index, after, revision, now)
        : flushOf(mutations, at, index, after, revision);
      if (!change) continue;
      if (writer.length >= cutBytes) return at;
      encodeChange(writer, change);
    }
    return mutations.length;
  };
}

/** One change for a run of `clear` mutations of adjacent shards, at the last of them. */
function flushOf(
  mutations: readonly Mutation[],
  at: number,
  index: number,
  offset: number,
  revision: number,
): Flush | undefined {
  const { kind, shard, keyspace } = mutations[at]!;
  const continuesRun = (distance: number): boolean => {
    const other = mutations[at + distance];
    return other?.kind === "clear" && other.shard === shard + distance && other.keyspace === keyspace;
  };
  if (kind !== "clear" || continuesRun(1)) return undefined;
  let width = 1;
  while (continuesRun(-width)) width++;
  return { kind: "flush", index, offset, revision, shards: shardRange(shard + 1 - width, shard + 1) };
}
