/** Reads a Raft log, and continues behind damage. A node's own recovery stops there. */
import { type GroupId, INDEX_ZERO, type LogIndex, TERM_ZERO, type Term } from "../../../protocol/ids.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import type { FileSystem } from "../../env/env.ts";
import { type HardState, type LogFloor, NO_FLOOR } from "../../raft/types.ts";
import { EMPTY_HARD_STATE, type LogBase } from "../../replica/log/group-log.ts";
import { type ItemVisitor, readItems } from "../../replica/log/log-items.ts";
import { SEGMENT_MAGIC, segmentName, segmentNumber } from "../../replica/log/log-segment.ts";
import { RECORD_HEADER_BYTES } from "../../storage/log/record-format.ts";
import { type LogPart, surveyLog } from "../../storage/tools/log-survey.ts";
import { UnreadablePages } from "../../storage/tools/unreadable-pages.ts";
import type { LogCheck } from "./check-log.ts";

/** The readable part of one group's log. */
export class SalvagedGroup {
  hardState: HardState = EMPTY_HARD_STATE;
  floor: LogFloor = NO_FLOOR;
  mustClear = false;
  base: LogBase | undefined;
  compacted: LogFloor = { index: INDEX_ZERO, term: TERM_ZERO };
  /** The last entry that the log has, or has compacted. */
  last: LogFloor = this.compacted;
  /** By index, from the entry that the tables have applied. Damage leaves gaps. */
  readonly entries = new Map<number, Entry>();
  /** The number of damaged places before the last record that shows where this group's log ends. */
  damagesBefore = 0;

  /** The entries that follow `index` without a gap. */
  after(index: LogIndex): Entry[] {
    const found: Entry[] = [];
    for (let at = index + 1; this.entries.has(at); at++) found.push(this.entries.get(at)!);
    return found;
  }

  /** Makes the log end with the entry at `index`. */
  endAt(index: LogIndex, term: Term): void {
    for (let at = index + 1; this.entries.size > 0 && at <= this.last.index; at++) this.entries.delete(at);
    this.last = { index, term };
  }
}

export class SalvagedLog {
  readonly groups = new Map<GroupId, SalvagedGroup>();
  readonly #appliedOf: (group: GroupId) => LogIndex;
  #damages = 0;
  /**
   * The number of damaged places before the last entry that the tables have. A flush stores all groups at
   * once, so the tables also have the entries of those places.
   */
  #flushedDamages = 0;

  /** `appliedOf` gives the last entry of a group whose effects are in the tables. */
  constructor(disk: FileSystem, directory: string, check: LogCheck, appliedOf: (group: GroupId) => LogIndex) {
    this.#appliedOf = appliedOf;
    const pages = new UnreadablePages(disk);
    const survey = (number: number) =>
      surveyLog(pages.fs, `${directory}/${segmentName(number)}`, SEGMENT_MAGIC, number);
    const numbers = disk.list(directory).flatMap((name) => segmentNumber(name) ?? []);
    let end = 0;
    for (const number of numbers) {
      // A segment's file may be longer than the segment. The header of the next one has its length.
      const [next] = numbers.includes(number + 1) ? survey(number + 1) : [];
      const length = next?.kind === "header" ? next.mark : undefined;
      end = this.#readSegment(survey(number), length);
      if (number !== numbers.at(-1) && end !== length) this.#damages++;
    }
    const { noted = { number: 1, offset: 0 } } = check;
    const newest = numbers.at(-1) ?? 0;
    const isShort = newest < noted.number || (newest === noted.number && end < noted.offset);
    if (isShort || pages.found.some(({ path }) => path.endsWith(segmentName(newest)))) this.#damages++;
    // A crash can leave obsolete or unfinished segments, which look like damage here.
    if (check.problems.length === 0) this.#flushedDamages = this.#damages;
  }

  /** The log of a group; empty if nothing of it is readable. */
  group(id: GroupId): SalvagedGroup {
    return this.groups.get(id) ?? this.groups.set(id, new SalvagedGroup()).get(id)!;
  }

  /** Whether a damaged place may have held further entries of the group, which the tables lack. */
  mayLackEnd(id: GroupId): boolean {
    return this.#damages > Math.max(this.#flushedDamages, this.group(id).damagesBefore);
  }

  /** Returns the offset at which the last readable record ends. */
  #readSegment(parts: Iterable<LogPart>, length: number | undefined): number {
    let end = 0;
    for (const part of parts) {
      if (part.kind === "damage" && part.isTail) break;
      if (part.kind === "damage") this.#damages++;
      if (part.kind !== "record") continue;
      readItems(part.payload, 0, this.#visitorOf(part.payload));
      end = part.offset + RECORD_HEADER_BYTES + part.payload.length;
      if (end === length) break;
    }
    return end;
  }

  #visitorOf(payload: Uint8Array): ItemVisitor {
    const restart = (log: SalvagedGroup, index: LogIndex, term: Term): void => {
      // Compacted entries are still valid, and may bring outdated tables up to date.
      if (log.entries.get(index)?.term !== term) log.entries.clear();
      log.endAt(index, term);
      log.compacted = log.last;
      log.damagesBefore = this.#damages;
    };
    return {
      entry: (id, index, { term, kind, offset, length }) => {
        const log = this.group(id);
        log.endAt(index, term);
        log.damagesBefore = this.#damages;
        const applied = this.#appliedOf(id);
        if (index <= applied) this.#flushedDamages = this.#damages;
        if (index >= applied)
          log.entries.set(index, { index, term, kind, data: payload.slice(offset, offset + length) });
      },
      hardState: (id, state) => {
        this.group(id).hardState = state;
      },
      compacted: (id, index, term) => {
        const log = this.group(id);
        log.compacted = { index, term };
        if (index > log.last.index) log.last = log.compacted;
      },
      restarted: (id, index, term) => restart(this.group(id), index, term),
      base: (id, base) => {
        this.group(id).base = base;
      },
      dropped: (id, floor, isCleared) => {
        const log = this.group(id);
        if (!isCleared) restart(log, INDEX_ZERO, TERM_ZERO);
        log.floor = floor;
        log.mustClear = !isCleared;
      },
    };
  }
}
