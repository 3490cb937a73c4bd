/**
 * Reads the Raft log back when a node starts. `docs/internals/formats/raft-log.md` describes the files, and
 * how damage is told from a write that a crash cut short. Only the latter is removed; for damage the node
 * refuses to start.
 */
import { type GroupId, indexPlus, type LogIndex, TERM_ZERO, type Term } from "../../../protocol/ids.ts";
import type { Env } from "../../env/env.ts";
import { recordSalt } from "../../storage/log/record-format.ts";
import { settleTail } from "../../storage/log/record-log.ts";
import type { RecordReader } from "../../storage/log/record-reader.ts";
import { unfinishedPath } from "../../storage/log/spare-files.ts";
import { DurableEnd } from "./durable-end.ts";
import type { GroupLog } from "./group-log.ts";
import { LogDamageError, syncFailed } from "./log-errors.ts";
import { type ItemVisitor, readItems } from "./log-items.ts";
import {
  previousEnd,
  readSegment,
  type Segment,
  segmentName,
  segmentNumber,
  visitRecords,
  wasInterrupted,
} from "./log-segment.ts";

export interface RecoveredLog {
  /** In order; empty if the log is new. */
  readonly segments: Segment[];
  /** The number that the next segment gets. */
  readonly nextNumber: number;
  readonly durableEnd: DurableEnd;
}

/**
 * Reads the log in `directory`. `groupLog` returns the log of a group, which is filled. Throws
 * `LogDamageError`.
 */
export function recoverSegments(
  env: LogStoreEnv,
  directory: string,
  groupLog: (group: GroupId) => GroupLog,
): RecoveredLog {
  return new LogRecovery(env, directory, groupLog).run();
}

class LogRecovery {
  readonly #env: LogStoreEnv;
  readonly #directory: string;
  readonly #groupLog: (group: GroupId) => GroupLog;
  readonly #groups = new Set<GroupId>();
  readonly #segments: Segment[] = [];
  /** The last compaction point of each group that was read so far. */
  readonly #marks = new Map<GroupId, { readonly index: LogIndex; readonly term: Term }>();

  constructor(env: LogStoreEnv, directory: string, groupLog: (group: GroupId) => GroupLog) {
    this.#env = env;
    this.#directory = directory;
    this.#groupLog = groupLog;
  }

  run(): RecoveredLog {
    const { fs } = this.#env;
    const numbers = fs
      .list(this.#directory)
      .map(segmentNumber)
      .filter((number) => number !== undefined)
      .sort((a, b) => a - b);
    const newest = numbers.at(-1);
    const durableEnd = DurableEnd.open(fs, this.#directory, newest !== undefined);
    if ((newest ?? 0) < durableEnd.number) {
      throw new LogDamageError(
        `cannot read the Raft log: the segment ${this.#path(durableEnd.number)} is missing; it was durable up to offset ${durableEnd.offset}`,
      );
    }
    const wasDurable = newest === durableEnd.number;
    if (newest !== undefined && !wasDurable && this.#read(newest, wasInterrupted)) {
      fs.remove(this.#path(newest));
      numbers.pop();
    }
    // Segments are deleted oldest first, but a power loss may undo one deletion and not a later one. That
    // leaves a gap in the numbers, and the segments before it are obsolete.
    const gap = numbers.findLastIndex((number, place) => place > 0 && numbers[place - 1] !== number - 1);
    const obsolete = numbers.splice(0, Math.max(0, gap));
    for (const [place, number] of numbers.entries()) {
      this.#recoverSegment(number, numbers[place + 1], durableEnd);
    }
    this.#checkStarts();
    for (const number of obsolete) fs.remove(this.#path(number));
    return { segments: this.#segments, nextNumber: (newest ?? 0) + 1, durableEnd };
  }

  /** Every group's log must begin at the start of the group's history or behind a compaction point. */
  #checkStarts(): void {
    for (const group of this.#groups) {
      const log = this.#groupLog(group);
      if (log.compacted.index === 0 || log.compacted.term > 0) continue;
      throw new LogDamageError(
        `cannot read the Raft log in ${this.#directory}: group ${group} begins at entry ${log.firstIndex}, and the entries before it are missing`,
      );
    }
  }

  /**
   * Reads one segment. `next` is the number of the following segment, whose header says where this one ends.
   */
  #recoverSegment(number: number, next: number | undefined, durableEnd: DurableEnd): void {
    const path = this.#path(number);
    const salt = recordSalt(number);
    const file = this.#env.fs.open(path, "write");
    const segment: Segment = { number, path, file, salt, allocatedBytes: 0, end: 0, durable: 0, entries: 0 };
    this.#segments.push(segment);
    const visitor = this.#replayInto(segment);
    const isLast = next === undefined;
    const durableOffset = this.#read(number, (reader) => {
      if (!isLast) reader.limit(this.#read(next, previousEnd));
      visitRecords(reader, isLast, () => {
        const { bytes, base, start, end } = reader;
        readItems(bytes.subarray(start, end), base + start, visitor);
      });
      if (durableEnd.number === number && reader.tail < durableEnd.offset) {
        reader.refuse(
          `the segment was durable up to offset ${durableEnd.offset}, so this is damage and no unfinished write`,
        );
      }
      segment.end = reader.tail;
      return reader.durableOffset;
    });
    segment.durable = segment.end;
    if (!isLast) return;
    // Bytes behind the end were never acknowledged: a later recovery must not find them. Bytes before it may
    // not be durable yet.
    try {
      if (durableOffset === 0) this.#rewrite(segment);
      else settleTail(file, durableOffset, segment.end);
    } catch (error) {
      throw syncFailed(path, error);
    }
  }

  /**
   * Replaces the file of a segment that holds its first record only. The last process may have failed to sync
   * the directory after naming the file. Another sync could then succeed without making the name durable; a
   * new name is certain.
   */
  #rewrite(segment: Segment): void {
    const { fs } = this.#env;
    const bytes = new Uint8Array(segment.end);
    segment.file.read(bytes, 0, bytes.length, 0);
    segment.file.close();
    const temporary = unfinishedPath(this.#directory);
    segment.file = fs.open(temporary, "create");
    segment.file.write(bytes, 0, bytes.length, 0);
    segment.file.syncNow();
    fs.rename(temporary, segment.path);
    segment.file.path = segment.path;
  }

  /**
   * Takes over the items of a segment's records.
   *
   * Entries are missing where old segments were deleted. The compaction point that allowed it usually comes
   * later in the log: until then the group's log begins in term 0. An entry behind such a gap may also be
   * obsolete, because a later one overwrites the log from within the gap. Then the log restarts there, and
   * its compaction point may have come before.
   */
  #replayInto(segment: Segment): ItemVisitor {
    return {
      entry: (group, index, stored) => {
        const log = this.#logOf(group);
        const { compacted } = log;
        segment.entries++;
        const isBehindGap = index > log.lastIndex + 1;
        const overwritesGap = compacted.term === 0 && index <= compacted.index;
        if (isBehindGap || overwritesGap) {
          const mark = this.#marks.get(group);
          log.restart(indexPlus(index, -1), mark?.index === index - 1 ? mark.term : TERM_ZERO);
        }
        if (index > log.compacted.index) log.put(index, { ...stored, data: undefined, segment });
      },
      hardState: (group, state) => {
        this.#logOf(group).hardState = state;
      },
      compacted: (group, index, compactedTerm) => {
        this.#marks.set(group, { index, term: compactedTerm });
        if (!this.#logOf(group).begin(index, compactedTerm)) {
          throw new LogDamageError(
            `cannot read the Raft log: in ${segment.path} group ${group} is compacted up to entry ${index} of term ${compactedTerm}, but the log holds an entry of another term there`,
          );
        }
      },
      restarted: (group, index, lastTerm) => {
        this.#marks.set(group, { index, term: lastTerm });
        this.#logOf(group).restart(index, lastTerm);
      },
      base: (group, base) => {
        const log = this.#logOf(group);
        // The first record of a segment may be newer than the record after it.
        if (base.index >= (log.base?.index ?? 0)) log.base = base;
      },
      dropped: (group, floor, cleared) => {
        const log = this.#logOf(group);
        if (!cleared) {
          this.#marks.delete(group);
          log.drop(floor);
        }
        log.floor = floor;
        log.mustClear = !cleared;
      },
    };
  }

  #logOf(group: GroupId): GroupLog {
    this.#groups.add(group);
    return this.#groupLog(group);
  }

  #path(number: number): string {
    return `${this.#directory}/${segmentName(number)}`;
  }

  #read<Result>(number: number, use: (reader: RecordReader) => Result): Result {
    const reader = readSegment(this.#env.fs, this.#path(number), number);
    try {
      return use(reader);
    } finally {
      reader.close();
    }
  }
}

export type LogStoreEnv = Pick<Env, "fs" | "background">;
