/**
 * The meta of a group: its state outside of its keys. The engine stores it with every table, so data and
 * applied index become durable together.
 */

import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import {
  type GroupId,
  INDEX_ZERO,
  type LogIndex,
  logIndex,
  type NodeId,
  shardOfGroup,
  TERM_ZERO,
  type Term,
  term,
} from "../../protocol/ids.ts";
import type { Configuration } from "../../protocol/peer/peer-messages.ts";
import { type ShardRange, shardRange } from "../../protocol/shard-range.ts";
import type { Membership } from "../raft/configuration.ts";
import type { Engine } from "../storage/engine.ts";
import type { Bank } from "./state/engine-keys.ts";
import { metaKey } from "./state/engine-keys.ts";
import { decodeDump } from "./state/machine-dump.ts";

export interface GroupMeta {
  readonly applied: LogIndex;
  /** The latest time of an applied entry, in milliseconds since the epoch. */
  readonly logTimeMs: number;
  /** All members have the log up to this index. */
  readonly replicatedIndex: LogIndex;
  /** The dump of the state machine; `null`: the machine is new. */
  readonly dump: unknown;
  /** The active bank of the group's space (`group-space.ts`). */
  readonly bank: Bank;
  /** The members by the last applied config entry. */
  readonly membership: Membership;
  /**
   * The last entry of the last installed snapshot, or the entry after which the log of the group began; 0:
   * none.
   */
  readonly base: { readonly index: LogIndex; readonly term: Term };
  /**
   * Set if the replica has no usable data (`missing-data.ts`). It has skipped the commands of the entries
   * after this index. `applied`, `membership` and the number of shards in `dump` are still right.
   */
  readonly lostAfter?: LogIndex | undefined;
}

type Nodes = readonly NodeId[];
/** Members as plain data, in the engine and in snapshots. */
export type PlainMembership = [index: number, voters: Nodes, outgoing: Nodes, learners: Nodes];
type PlainMeta = [
  applied: number,
  logTimeMs: number,
  replicatedIndex: number,
  dump: unknown,
  bank: Bank,
  members: PlainMembership,
  base: [index: number, term: number],
  lostAfter?: number,
];

export function plainMembership({ index, configuration }: Membership): PlainMembership {
  return [index, configuration.voters, configuration.outgoing, configuration.learners];
}

/** Borrowed until the next call of `encodeObject`. */
export function encodeMeta(meta: GroupMeta): Uint8Array {
  const plain: PlainMeta = [
    meta.applied,
    meta.logTimeMs,
    meta.replicatedIndex,
    meta.dump,
    meta.bank,
    plainMembership(meta.membership),
    [meta.base.index, meta.base.term],
  ];
  if (meta.lostAfter !== undefined) plain.push(meta.lostAfter);
  return encodeObject(plain);
}

/** The meta of a replica that has applied nothing. */
export function emptyMeta(configuration: Configuration): GroupMeta {
  return {
    applied: INDEX_ZERO,
    logTimeMs: 0,
    replicatedIndex: INDEX_ZERO,
    dump: null,
    bank: 0,
    membership: { index: INDEX_ZERO, configuration },
    base: { index: INDEX_ZERO, term: TERM_ZERO },
  };
}

/** The meta that the engine holds of a group, if any. */
export function readMeta(engine: Pick<Engine, "getSync">, group: GroupId): GroupMeta | undefined {
  const bytes = engine.getSync(metaKey(group))?.slice();
  return bytes && decodeMeta(bytes);
}

/** The shards of a data group according to its stored meta, or to the head of a snapshot. */
export function shardsInMeta(group: GroupId, { dump }: Pick<GroupMeta, "dump">): ShardRange {
  const first = shardOfGroup(group);
  return shardRange(first, first + decodeDump(dump).sessions.length);
}

export function decodeMeta(bytes: Uint8Array): GroupMeta {
  const [applied, logTimeMs, replicatedIndex, dump, bank, members, base, lostAfter] = decodeObject(
    bytes,
  ) as PlainMeta;
  const [at, voters, outgoing, learners] = members;
  return {
    applied: logIndex(applied),
    logTimeMs,
    replicatedIndex: logIndex(replicatedIndex),
    dump,
    bank,
    membership: { index: logIndex(at), configuration: { voters, outgoing, learners } },
    base: { index: logIndex(base[0]), term: term(base[1]) },
    ...(lostAfter !== undefined && { lostAfter: logIndex(lostAfter) }),
  };
}
