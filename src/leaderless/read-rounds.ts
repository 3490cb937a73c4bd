/**
 * The read that precedes a write, as in the ABD algorithm (Attiya, Bar-Noy and Dolev 1995). The coordinator
 * merges the other replicas' records into its own, so that the write follows every acknowledged write of its
 * key.
 *
 * The writes of a key wait in a queue and proceed in the order of their arrival. One read serves all writes
 * that arrived before it was sent.
 */
import type { QuorumLevel } from "../../protocol/messages.ts";
import { nameOfBytes } from "../lib/bytes.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReadCoordinator } from "./read-coordinator.ts";
import type { Place } from "./replica-messages.ts";

export interface QueuedWrite {
  readonly place: Place;
  /**
   * The level that the request names. Each has its own queue, so that a write at `one` never waits for a
   * write at `quorum`.
   */
  readonly requestedLevel: QuorumLevel | undefined;
  /** How many replicas to read first; `undefined`: none. */
  readonly readLevel: QuorumLevel | undefined;
  /** How long to wait for silent replicas, if that is less than the request timeout. */
  readonly readWaitMs: number;
}

interface Queue<Write> {
  readonly name: string;
  /** Not empty. */
  readonly writes: Write[];
}

export class ReadsBeforeWrites<Write extends QueuedWrite> {
  readonly #context: LeaderlessContext;
  readonly #reads: ReadCoordinator;
  readonly #proceed: (write: Write, hasReadFailed: boolean) => void;
  readonly #queues = new Map<string, Queue<Write>>();
  /** The queues that have no read in flight. */
  readonly #ready: Queue<Write>[] = [];

  constructor(
    context: LeaderlessContext,
    reads: ReadCoordinator,
    proceed: (write: Write, hasReadFailed: boolean) => void,
  ) {
    this.#context = context;
    this.#reads = reads;
    this.#proceed = proceed;
  }

  add(write: Write): void {
    const { place, readLevel, requestedLevel } = write;
    if (readLevel === undefined && this.#queues.size === 0) {
      this.#proceed(write, false);
      return;
    }
    const name = `${place.keyspace} ${requestedLevel ?? ""} ${nameOfBytes(place.key)}`;
    const queue = this.#queues.get(name);
    if (queue !== undefined) queue.writes.push(write);
    else if (readLevel === undefined) this.#proceed(write, false);
    else {
      const created: Queue<Write> = { name, writes: [write] };
      this.#queues.set(name, created);
      this.#ready.push(created);
    }
  }

  /** Starts the reads. Call it at the end of each turn of the event loop. */
  endTurn(): void {
    for (const queue of this.#ready) this.#read(queue);
    this.#ready.length = 0;
  }

  #read(queue: Queue<Write>): void {
    const { writes } = queue;
    const { place, readLevel, readWaitMs } = writes[0]!;
    const served = writes.length;
    // Later writes share the failure, or else they would wait for two timeouts.
    const failed = (): void => this.#release(queue, writes.length, true);
    const read = (): void => this.#release(queue, served, false);
    const sets = this.#context.setsOf(place.shard);
    if (sets === undefined) failed();
    else this.#reads.readForWrite(place, sets, readLevel!, readWaitMs, { read, failed });
  }

  /**
   * Releases the first `count` writes, and those directly after them that need no read. `proceed` may add
   * writes to the queue.
   */
  #release(queue: Queue<Write>, count: number, hasReadFailed: boolean): void {
    const { name, writes } = queue;
    let released = 0;
    while (released < writes.length && (released < count || writes[released]!.readLevel === undefined)) {
      this.#proceed(writes[released++]!, hasReadFailed);
    }
    if (released === writes.length) this.#queues.delete(name);
    else {
      writes.splice(0, released);
      this.#ready.push(queue);
    }
  }
}
