import { ProtocolError } from "../../../protocol/errors.ts";
import type { NodeId, Term } from "../../../protocol/ids.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { xxh32 } from "../../lib/hash.ts";
import { messageOf } from "../../storage/storage-error.ts";
import type { BankWriter } from "./bank-writer.ts";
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
  /** The reply; `undefined`: none, and the sender or `takeFinished` repeats the part. */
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
  /** `undefined` for the system group, and once the snapshot is whole, which frees the writer's buffer. */
  writer: BankWriter | undefined;
  /** `finishing` while the engine imports the data, and `finished` until the last part is acknowledged. */
  state: "receiving" | "finishing" | "finished" | "whole";
  /** Why the import has failed. */
  fault: string | undefined;
  /** See `takeFinished`. */
  last: SnapshotPart | undefined;
  /** Known once the first entries or the last part have arrived. */
  head: SnapshotHead | undefined;
  next: number;
  digest: number;
}

/**
 * Receives a snapshot from a leader. The entries go to the inactive bank of the group's space and mean
 * nothing until the group switches banks.
 *
 * Parts are taken in order, each once. The last one is acknowledged only when all data is in the engine,
 * because the leader then expects the replica to continue after the snapshot. During a write stall no
 * stream begins. One that has begun continues until the sender's window is full, because `HeldAcks` withholds
 * the acknowledgements; a dropped part would come again only after a second. A newer stream replaces an older
 * one. Damage or an impossible value ends the stream and changes nothing else.
 */
export class SnapshotReceiver {
  readonly #self: NodeId;
  readonly #space: GroupSpace | undefined;
  readonly #checkDump: (dump: unknown) => void;
  readonly #wake: () => void;
  #stream: Stream | undefined;

  /**
   * `checkDump` throws `ProtocolError` for an invalid dump. `wake` is called when `isBusy` may have ended,
   * and when `takeFinished` has a part.
   */
  constructor(
    self: NodeId,
    space: GroupSpace | undefined,
    checkDump: (dump: unknown) => void,
    wake: () => void,
  ) {
    this.#self = self;
    this.#space = space;
    this.#checkDump = checkDump;
    this.#wake = wake;
  }

  /** Whether the acknowledgements must be withheld, because the engine is behind with the import. */
  get isBusy(): boolean {
    return this.#stream?.state === "receiving" && this.#stream.writer?.isBusy === true;
  }

  /** The leader's term, while a stream has begun and is not complete. */
  get unfinishedTerm(): Term | undefined {
    return this.#stream?.state === "whole" ? undefined : this.#stream?.term;
  }

  /**
   * Returns the last part once, after its import has ended. Receiving it again then acknowledges or refuses
   * the snapshot, without waiting for the sender to repeat the part.
   */
  takeFinished(): SnapshotPart | undefined {
    const last = this.#stream?.last;
    if (last !== undefined) this.#stream!.last = undefined;
    return last;
  }

  /** Receives a part. Its term must not be older than the core's. */
  receive(part: SnapshotPart): Taken {
    const stream = this.#streamOf(part);
    // This node does not have the beginning of the stream, perhaps because it has restarted.
    if (stream === undefined) return answered(this.#answer(part, 0, true));
    if (part.part !== stream.next) return answered(this.#answer(part, stream.next, false));
    if (stream.next === 0 ? this.#space?.isFull : this.#space?.isReadOnly) return answered(undefined);
    try {
      if (stream.state === "receiving") this.#take(stream, part);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stream.fault = error.message;
    }
    if (stream.fault !== undefined) {
      this.forget();
      return { ack: this.#answer(part, 0, true), whole: undefined, fault: stream.fault };
    }
    if (stream.state === "finishing" || stream.state === "whole") return answered(undefined);
    stream.next++;
    const ack = this.#answer(part, stream.next, false);
    if (stream.state === "receiving") return answered(ack);
    stream.state = "whole";
    stream.writer = undefined;
    return {
      ack,
      whole: { from: stream.from, leaderTerm: stream.term, head: stream.head! },
      fault: undefined,
    };
  }

  /** Drops the stream, and its data unless the group has switched to that. */
  forget(): void {
    this.#stream = undefined;
    if (this.#space?.hasReceived) this.#space.clearInactive();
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
    this.#stream = {
      from,
      term,
      number,
      reader: new PartReader(),
      writer: this.#space?.receive(this.#wake),
      state: "receiving",
      fault: undefined,
      last: undefined,
      head: undefined,
      next: 0,
      digest: 0,
    };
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
    const { reader, writer } = stream;
    reader.read(part.data, (key, entry, shardOffset) => {
      if (this.#space === undefined) throw new ProtocolError("BAD_REQUEST", "the group has no data");
      const { first, end } = this.#space.shards;
      const shard = shardId(first + shardOffset);
      if (shard >= end) throw new ProtocolError("BAD_REQUEST", `the group does not serve shard ${shard}`);
      writer!.add(shard, key, entry);
    });
    // The head is checked as soon as it is complete, so a bad snapshot is refused before most of its data is
    // sent.
    if (stream.head === undefined && (reader.hasEntries || part.last)) {
      stream.head = decodeHead(reader.takeHead(), stream.term, this.#checkDump);
    }
    stream.digest = digest;
    if (part.last) this.#finish(stream, part);
    else writer?.write();
  }

  #finish(stream: Stream, part: SnapshotPart): void {
    const importing = stream.writer?.finish();
    stream.state = importing === undefined ? "finished" : "finishing";
    // The part's data is borrowed, and is not read again.
    const last = { ...part, data: new Uint8Array(0) };
    const end = (fault: string | undefined): void => {
      if (this.#stream !== stream) return;
      stream.state = "finished";
      stream.fault = fault;
      stream.last = last;
      this.#wake();
    };
    importing?.then(
      () => end(undefined),
      (error: unknown) => end(messageOf(error)),
    );
  }

  #answer({ from, term, stream }: SnapshotPart, next: number, refused: boolean): SnapshotAck {
    return { kind: "snapshotAck", from: this.#self, to: from, term, stream, next, refused };
  }
}

function answered(ack: SnapshotAck | undefined): Taken {
  return { ack, whole: undefined, fault: undefined };
}
