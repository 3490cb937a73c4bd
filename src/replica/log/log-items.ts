/** The items in the payload of a log record (`docs/internals/formats/raft-log.md`). */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import {
  type GroupId,
  groupId,
  type LogIndex,
  logIndex,
  type NodeId,
  nodeId,
  type Term,
  term,
} from "../../../protocol/ids.ts";
import type { Configuration, Entry } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { HardState, LogFloor } from "../../raft/types.ts";
import type { LogBase } from "./group-log.ts";
import { readU64, writeU64 } from "./log-segment.ts";

const ITEM = { entries: 1, hardState: 2, compacted: 3, dropped: 4, restarted: 5, base: 6 } as const;
const ENTRY_KINDS = ["noop", "commands", "config"] as const;
const ENTRY_HEADER_BYTES = 17;

type Nodes = readonly NodeId[];
type PlainMembers = readonly [voters: Nodes, outgoing: Nodes, learners: Nodes];

/** Begins an item of `count` entries. Call `writeEntry` that many times. */
export function beginEntries(writer: ByteWriter, group: GroupId, first: LogIndex, count: number): void {
  writer.u8(ITEM.entries);
  writer.u16(group);
  writeU64(writer, first);
  writer.u32(count);
}

/** Writes the next entry of an item. Returns the offset of its data in the writer. */
export function writeEntry(writer: ByteWriter, entry: Entry, checksum: number): number {
  writeU64(writer, entry.term);
  writer.u8(ENTRY_KINDS.indexOf(entry.kind));
  writer.u32(entry.data.length);
  writer.u32(checksum);
  const at = writer.length;
  writer.append(entry.data);
  return at;
}

export function writeHardState(writer: ByteWriter, group: GroupId, state: HardState): void {
  writer.u8(ITEM.hardState);
  writer.u16(group);
  writeU64(writer, state.term);
  writeU64(writer, state.commit);
  const name = utf8(state.votedFor ?? "");
  writer.u8(name.length);
  writer.append(name);
}

/**
 * Writes a compaction mark: the group's entries up to `index`, whose term is `compactedTerm`, are dropped.
 */
export function writeCompacted(
  writer: ByteWriter,
  group: GroupId,
  index: LogIndex,
  compactedTerm: Term,
): void {
  writePosition(writer, ITEM.compacted, group, index, compactedTerm);
}

/**
 * Writes a restart mark: all earlier entries of the group are obsolete, and its log starts again after
 * `index`, whose term is `lastTerm`.
 */
export function writeRestarted(writer: ByteWriter, group: GroupId, index: LogIndex, lastTerm: Term): void {
  writePosition(writer, ITEM.restarted, group, index, lastTerm);
}

/**
 * Writes a mark that the group's replica was removed from this node. `floor` is the index and term of the
 * latest entry that the group ever had here. `cleared` says whether its data in the engine is deleted too.
 */
export function writeDropped(writer: ByteWriter, group: GroupId, floor: LogFloor, cleared: boolean): void {
  writePosition(writer, ITEM.dropped, group, floor.index, floor.term);
  writer.u8(cleared ? 1 : 0);
}

export function writeBase(writer: ByteWriter, group: GroupId, { index, width, membership }: LogBase): void {
  writer.u8(ITEM.base);
  writer.u16(group);
  writeU64(writer, index);
  writer.u16(width);
  writeU64(writer, membership.index);
  const members = encodeObject(plainMembers(membership.configuration));
  writer.u32(members.length);
  writer.append(members);
}

function plainMembers({ voters, outgoing, learners }: Configuration): PlainMembers {
  return [voters, outgoing, learners];
}

function writePosition(writer: ByteWriter, item: number, group: GroupId, index: LogIndex, of: Term): void {
  writer.u8(item);
  writer.u16(group);
  writeU64(writer, index);
  writeU64(writer, of);
}

/** Receives the items of a record, in order. */
export interface ItemVisitor {
  entry(group: GroupId, index: LogIndex, entry: StoredEntry): void;
  hardState(group: GroupId, state: HardState): void;
  compacted(group: GroupId, index: LogIndex, compactedTerm: Term): void;
  dropped(group: GroupId, floor: LogFloor, cleared: boolean): void;
  restarted(group: GroupId, index: LogIndex, lastTerm: Term): void;
  base(group: GroupId, base: LogBase): void;
}

/** The description of an entry. The entry's data is at `offset` in the segment. */
export interface StoredEntry {
  readonly term: Term;
  readonly kind: Entry["kind"];
  readonly length: number;
  readonly checksum: number;
  readonly offset: number;
}

/** Reads the items of a valid record. `offset` is the position of `payload` in the segment. */
export function readItems(payload: Uint8Array, offset: number, visitor: ItemVisitor): void {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  let at = 0;
  while (at < payload.length) {
    const item = view.getUint8(at);
    const group = groupId(view.getUint16(at + 1));
    at += 3;
    if (item === ITEM.entries) {
      at = readEntries(payload, view, at, offset, group, visitor);
    } else if (item === ITEM.hardState) {
      const nameLength = view.getUint8(at + 16);
      const name = fromUtf8(payload.subarray(at + 17, at + 17 + nameLength));
      visitor.hardState(group, {
        term: term(readU64(payload, at)),
        commit: logIndex(readU64(payload, at + 8)),
        votedFor: nameLength === 0 ? undefined : nodeId(name),
      });
      at += 17 + nameLength;
    } else if (item === ITEM.dropped) {
      const floor = { index: logIndex(readU64(payload, at)), term: term(readU64(payload, at + 8)) };
      visitor.dropped(group, floor, view.getUint8(at + 16) === 1);
      at += 17;
    } else if (item === ITEM.base) {
      const end = at + 22 + view.getUint32(at + 18);
      const [voters, outgoing, learners] = decodeObject(payload.slice(at + 22, end)) as PlainMembers;
      visitor.base(group, {
        index: logIndex(readU64(payload, at)),
        width: view.getUint16(at + 8),
        membership: {
          index: logIndex(readU64(payload, at + 10)),
          configuration: { voters, outgoing, learners },
        },
      });
      at = end;
    } else {
      assert(
        item === ITEM.compacted || item === ITEM.restarted,
        `unknown item ${item} at offset ${offset + at - 3} of a valid log record`,
      );
      const index = logIndex(readU64(payload, at));
      const lastTerm = term(readU64(payload, at + 8));
      if (item === ITEM.compacted) visitor.compacted(group, index, lastTerm);
      else visitor.restarted(group, index, lastTerm);
      at += 16;
    }
  }
}

function readEntries(
  payload: Uint8Array,
  view: DataView,
  start: number,
  offset: number,
  group: GroupId,
  visitor: ItemVisitor,
): number {
  const first = readU64(payload, start);
  const count = view.getUint32(start + 8);
  let at = start + 12;
  for (let i = 0; i < count; i++) {
    const length = view.getUint32(at + 9);
    visitor.entry(group, logIndex(first + i), {
      term: term(readU64(payload, at)),
      kind: ENTRY_KINDS[view.getUint8(at + 8)]!,
      length,
      checksum: view.getUint32(at + 13),
      offset: offset + at + ENTRY_HEADER_BYTES,
    });
    at += ENTRY_HEADER_BYTES + length;
  }
  return at;
}
