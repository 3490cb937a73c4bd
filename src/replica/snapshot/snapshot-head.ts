/**
 * The head of a snapshot: everything about the group that is not in its keys, such as the applied index, the
 * members and the client sessions. It replaces the state of a replica, so a receiver checks all of it before
 * it uses any.
 */

import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { ProtocolError } from "../../../protocol/errors.ts";
import { type LogIndex, logIndex, type NodeId, type Term, term } from "../../../protocol/ids.ts";
import { CONFIGURATION_NODES_MAX } from "../../../protocol/peer/configuration-codec.ts";
import { list, node, type Schema, whole } from "../../../protocol/schema.ts";
import type { Membership } from "../../raft/configuration.ts";
import { type PlainMembership, plainMembership } from "../group-meta.ts";

/** The maximum size of a head. */
export const HEAD_BYTES_MAX = 512 * 1024 * 1024;
/**
 * The part of it for the members and the sessions (`group-sessions.ts`). The rest is for the unfinished
 * commits across groups, one of which may be a large step.
 */
export const SESSIONS_BYTES_MAX = 64 * 1024 * 1024;

export interface SnapshotHead {
  /** The last entry that the snapshot includes, and its term. */
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
  readonly logTimeMs: number;
  readonly replicatedIndex: LogIndex;
  /** The state machine's dump; `null`: the machine is new. */
  readonly dump: unknown;
}

type PlainHead = [
  index: number,
  term: number,
  ...members: PlainMembership,
  logTimeMs: number,
  replicatedIndex: number,
  dump: unknown,
];
const FIELDS = 9;

/** Returns bytes that the caller owns. */
export function encodeHead(head: SnapshotHead): Uint8Array {
  const plain: PlainHead = [
    head.index,
    head.term,
    ...plainMembership(head.membership),
    head.logTimeMs,
    head.replicatedIndex,
    head.dump,
  ];
  return encodeObject(plain).slice();
}

/**
 * Decodes the head that a leader of `leaderTerm` sent. Throws `ProtocolError` (BAD_REQUEST) for impossible
 * values. `checkDump` does the same for the dump.
 */
export function decodeHead(
  bytes: Uint8Array,
  leaderTerm: Term,
  checkDump: (dump: unknown) => void,
): SnapshotHead {
  const plain = decodeObject(bytes);
  if (!Array.isArray(plain) || plain.length !== FIELDS) {
    throw new ProtocolError("BAD_REQUEST", `the head of a snapshot is not an array of ${FIELDS} items`);
  }
  const index = whole(1, Number.MAX_SAFE_INTEGER)(plain[0], "index");
  const upToIndex = whole(0, index);
  const membership = {
    index: logIndex(upToIndex(plain[2], "members' index")),
    configuration: {
      voters: members(plain[3], "voters"),
      outgoing: members(plain[4], "outgoing"),
      learners: members(plain[5], "learners"),
    },
  };
  if (membership.configuration.voters.length === 0) {
    throw new ProtocolError("BAD_REQUEST", "the head of a snapshot names no voters");
  }
  const head = {
    index: logIndex(index),
    term: term(whole(1, leaderTerm)(plain[1], "term")),
    membership,
    logTimeMs: time(plain[6], "time"),
    replicatedIndex: logIndex(upToIndex(plain[7], "replicatedIndex")),
    dump: plain[8] as unknown,
  };
  if (head.dump !== null) checkDump(head.dump);
  return head;
}

/** A sorted list of nodes without repetitions. */
const members: Schema<readonly NodeId[]> = (value, path) => {
  const nodes = list(node)(value, path);
  if (nodes.length > CONFIGURATION_NODES_MAX || nodes.some((id, at) => at > 0 && nodes[at - 1]! >= id)) {
    throw new ProtocolError(
      "BAD_REQUEST",
      `${path}: more than ${CONFIGURATION_NODES_MAX} members, or not sorted`,
    );
  }
  return nodes;
};

const time: Schema<number> = (value, path) => {
  if (typeof value === "number" && value >= 0 && value <= Number.MAX_SAFE_INTEGER) return value;
  throw new ProtocolError("BAD_REQUEST", `${path}: ${value} is not a time`);
};
