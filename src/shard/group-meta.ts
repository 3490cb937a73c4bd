/**
 * The meta of a group: its state outside of its keys. The engine stores it with every table, so data and applied
 * index become durable together.
 */

import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import {
  INDEX_ZERO,
  type LogIndex,
  logIndex,
  type NodeId,
  TERM_ZERO,
  type Term,
  term,
} from "../../protocol/ids.ts";
import type { Configuration } from "../../protocol/peer-messages.ts";
import type { Membership } from "../raft/configuration.ts";
import type { Generation } from "./state/engine-keys.ts";

export interface GroupMeta {
  readonly applied: LogIndex;
  /** The latest time of an applied entry, in milliseconds since the epoch. */
  readonly logTimeMs: number;
  /** All members have the log up to this index. */
  readonly replicatedIndex: LogIndex;
  /** The dump of the state machine; `null`: the machine is new. */
  readonly dump: unknown;
  /** The active generation of the shard's space (`group-space.ts`). */
  readonly generation: Generation;
  /** The members by the last applied config entry. */
  readonly membership: Membership;
  /** The last entry of the last installed snapshot; 0: none. */
  readonly base: { readonly index: LogIndex; readonly term: Term };
}

type Nodes = readonly NodeId[];
/** Members as plain data, in the engine and in snapshots. */
export type PlainMembership = [index: number, voters: Nodes, outgoing: Nodes, learners: Nodes];
type PlainMeta = [
  applied: number,
  logTimeMs: number,
  replicatedIndex: number,
  dump: unknown,
  generation: Generation,
  members: PlainMembership,
  base: [index: number, term: number],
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
    meta.generation,
    plainMembership(meta.membership),
    [meta.base.index, meta.base.term],
  ];
  return encodeObject(plain);
}

/** Decodes a group's meta. `undefined`: a new group with these initial members. */
export function decodeMeta(bytes: Uint8Array | undefined, initialConfiguration: Configuration): GroupMeta {
  if (bytes === undefined) {
    return {
      applied: INDEX_ZERO,
      logTimeMs: 0,
      replicatedIndex: INDEX_ZERO,
      dump: null,
      generation: 0,
      membership: { index: INDEX_ZERO, configuration: initialConfiguration },
      base: { index: INDEX_ZERO, term: TERM_ZERO },
    };
  }
  const [applied, logTimeMs, replicatedIndex, dump, generation, members, base] = decodeObject(
    bytes,
  ) as PlainMeta;
  const [at, voters, outgoing, learners] = members;
  return {
    applied: logIndex(applied),
    logTimeMs,
    replicatedIndex: logIndex(replicatedIndex),
    dump,
    generation,
    membership: { index: logIndex(at), configuration: { voters, outgoing, learners } },
    base: { index: logIndex(base[0]), term: term(base[1]) },
  };
}
