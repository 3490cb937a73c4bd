import { ProtocolError } from "../../../protocol/errors.ts";
import type { NodeId, Term } from "../../../protocol/ids.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { xxh32 } from "../../lib/hash.ts";
import type { GroupSpace } from "./group-space.ts";
import { PartReader } from "./snapshot-format.ts";
import { decodeHead, type SnapshotHead } from "./snapshot-head.ts";

/** A completely received snapshot. Its entries are in the inactive bank of the group's space. */
export interface WholeSnapshot {
  readonly from: NodeId;
  /** The leader's term. */
  readonly leaderTerm: Term;
  readonly head: SnapshotHead;
}

/** The result of receiving a part. */
export interface Taken {
  /** The reply; `undefined`: none, and the sender repeats the part. */
  readonly ack: SnapshotAck | undefined;
  /** The snapshot, if this was its last part. */
  readonly whole: WholeSnapshot | undefined;
  /** Why the part made the stream fail. */
  readonly fault: string | undefined;
}

/**
 * A stream is identified by the leader's term and a number that the leader counts up. No node leads one term
 * in two lives.
 */
interface Stream {
  readonly from: NodeId;
  readonly term: Term;
  readonly number: number;
  readonly reader: PartReader;
  /** Known once the first entries or the last part have arrived. */
  head: SnapshotHead | undefined;
  next: number;
  digest: number;
}

/**
 * Receives a snapshot from a leader. The entries go to the inactive bank of the group's space and mean
 * nothing until the group switches banks.
 *
 * Parts are taken in order, each once, and acknowledged once they are in the engine. During a write stall no
 * stream begins. One that has begun continues until the sender's window is full, because `HeldAcks` withholds
 * the acknowledgements; a dropped part would come again only after a second. A newer stream replaces an older
 * one. Damage or an impossible value ends the stream and changes nothing else.
 */
export class SnapshotReceiver {
  readonly #self: NodeId;
  readonly #space: GroupSpace | undefined;
  readonly #checkDump: (dump: unknown) => void;
  #stream: Stream | undefined;

  /** `checkDump` throws `ProtocolError` for an invalid dump. */
  constructor(self: NodeId, space: GroupSpace | undefined, checkDump: (dump: unknown) => void) {
    this.#self = self;
    this.#space = space;
    this.#checkDump = checkDump;
  }

  /** Receives a part. Its term must not be older than the core's. */
  receive(part: SnapshotPart): Taken {
    const stream = this.#streamOf(part);
    // This node does not have the beginning of the stream, perhaps because it has restarted.
    if (stream === undefined) return answered(this.#answer(part, 0, true));
    if (part.part !== stream.next) return answered(this.#answer(part, stream.next, false));
    if (stream.next === 0 ? this.#space?.isFull : this.#space?.isReadOnly) return answered(undefined);
    try {
      this.#take(stream, part);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.forget();
      return { ack: this.#answer(part, 0, true), whole: undefined, fault: error.message };
    }
    const ack = this.#answer(part, stream.next, false);
    if (!part.last) return answered(ack);
    return {
      ack,
      whole: { from: stream.from, leaderTerm: stream.term, head: stream.head! },
      fault: undefined,
    };
  }

  /** Drops the stream. The caller clears the inactive bank, unless the group has switched to it. */
  forget(): void {
    this.#stream = undefined;
  }

  refuse(part: SnapshotPart): SnapshotAck {
    return this.#answer(part, 0, true);
  }

  #streamOf(part: SnapshotPart): Stream | undefined {
    const stream = this.#stream;
    const { from, term, stream: number } = part;
    if (stream !== undefined) {
      if (stream.from === from && stream.term === term && stream.number === number) return stream;
      // An old stream of the same leader: it was replaced by the current one.
      if (term < stream.term || (term === stream.term && number < stream.number)) return undefined;
    }
    if (part.part !== 0) return undefined;
    this.#space?.clearInactive();
    const reader = new PartReader();
    this.#stream = { from, term, number, reader, head: undefined, next: 0, digest: 0 };
    return this.#stream;
  }

  /** Throws `ProtocolError` if the part is damaged or holds impossible values. */
  #take(stream: Stream, part: SnapshotPart): void {
    const digest = xxh32(part.data, stream.digest);
    if (digest !== part.digest) {
      throw new ProtocolError(
        "BAD_REQUEST",
        `part ${part.part} is damaged: its digest is ${digest}, expected ${part.digest}`,
      );
    }
    const { reader } = stream;
    reader.read(part.data, (key, entry, shardOffset) => {
      if (this.#space === undefined) throw new ProtocolError("BAD_REQUEST", "the group has no data");
      const { first, end } = this.#space.shards;
      const shard = shardId(first + shardOffset);
      if (shard >= end) throw new ProtocolError("BAD_REQUEST", `the group does not serve shard ${shard}`);
      this.#space.add(shard, key, entry);
    });
    // The head is checked as soon as it is complete, so a bad snapshot is refused before most of its data is
    // sent.
    if (stream.head === undefined && (reader.hasEntries || part.last)) {
      stream.head = decodeHead(reader.takeHead(), stream.term, this.#checkDump);
    }
    this.#space?.fill();
    stream.digest = digest;
    stream.next++;
  }

  #answer({ from, term, stream }: SnapshotPart, next: number, refused: boolean): SnapshotAck {
    return { kind: "snapshotAck", from: this.#self, to: from, term, stream, next, refused };
  }
}

function answered(ack: SnapshotAck | undefined): Taken {
  return { ack, whole: undefined, fault: undefined };
}
