/**
 * Checks that bulk data crosses a slow link once. A node must not receive entries, parts of a snapshot or
 * leaderless writes that it has already received from the same sender and acknowledged. A copy is judged when
 * it arrives, because only then is it certain that the receiver has not dropped or rejected the original.
 *
 * These are causes to send data again:
 *
 * - One of the two nodes has opened a new connection to the other.
 * - The network has recently lost, duplicated or reordered messages.
 * - The receiver has lost the entries, and has said so in a rejection. The leader cannot tell whether that
 *   rejection is older than the copies that it has sent meanwhile, so it may send them once more.
 * - For snapshots and leaderless writes: the acknowledgement was late, the link has stalled, or the sender
 *   has paused. Their senders have only a timer, whereas a leader can ask for entries with an empty append.
 */
import type { GroupId } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { messageFrames, visitMessages, visitReplicaMessages } from "../world/message-frames.ts";
import type { MemoryNetwork } from "../world/network.ts";

/** Shorter messages may be repeated, which is cheaper than asking first. */
const BULK_BYTES = 32 * 1024;
/** An acknowledgement is late if it is sent this long after the data has arrived. */
const LATE_MS = 50;
/** A leader reacts to a rejection within this time. */
const REACTION_MS = 500;
/** A copy that a fault has caused may wait this long in its sender's queue. */
const AFTERMATH_MS = 2000;

/** The first transmission of an entry, a part or a write. */
interface Original {
  readonly sentMs: number;
  readonly arrivedMs: number;
  acknowledgedMs: number;
  /** When the receiver last said that it lacks the entry. */
  rejectedMs?: number;
}

/** By the index of an entry, the number of a part, or the id of a write. */
type Originals = Map<number, Original>;

interface Item {
  readonly index: number;
  readonly data: Uint8Array;
}

export class SentBytes {
  readonly #network: MemoryNetwork;
  readonly #fail: (problem: string) => void;
  /** By sender and receiver, and then by `sequenceOf`. */
  readonly #sent = new Map<string, Map<string, Originals>>();
  #unreliableAtMs = Number.NEGATIVE_INFINITY;
  #delayedAtMs = Number.NEGATIVE_INFINITY;
  bulkMessages = 0;

  constructor(network: MemoryNetwork, fail: (problem: string) => void) {
    this.#network = network;
    this.#fail = fail;
    network.onSlowSend = (from, to, bytes) => this.#sends(from, to, bytes);
  }

  #sends(from: string, to: string, bytes: Uint8Array): (() => void) | undefined {
    const network = this.#network;
    if (network.isUnreliable) this.#unreliableAtMs = network.clock.nowMs();
    if (network.delaysMessages(from, to) || network.latencyMsMax > LATE_MS)
      this.#delayedAtMs = network.clock.nowMs();
    if (messageFrames(bytes).some(({ isHello }) => isHello)) {
      this.#sent.delete(`${from} ${to}`);
      this.#sent.delete(`${to} ${from}`);
    }
    const arrivals: (() => void)[] = [];
    const carry = (sequence: string, items: readonly Item[], hasTimer: boolean): void => {
      if (items.reduce((sum, { data }) => sum + data.length, 0) > BULK_BYTES)
        arrivals.push(this.#carry(from, to, sequence, items, hasTimer));
    };
    visitMessages(from, to, bytes, (group, message) => {
      if (message.kind === "append") carry(sequenceOf(group, message), message.entries, false);
      else if (message.kind === "snapshotPart")
        carry(sequenceOf(group, message), [{ index: message.part, data: message.data }], true);
      else if (message.kind === "appendReply" || message.kind === "snapshotAck") {
        const originals = this.#originals(to, from, sequenceOf(group, message));
        for (const [index, original] of originals) {
          if (
            message.kind === "snapshotAck" ? index < message.next : message.accepted && index <= message.index
          )
            this.#acknowledge(original);
          else if (message.kind === "appendReply" && !message.accepted && index > message.hintIndex) {
            original.acknowledgedMs = Number.POSITIVE_INFINITY;
            original.rejectedMs = network.clock.nowMs();
          }
        }
      }
    });
    visitReplicaMessages(bytes, (message) => {
      if (message.kind === "write") carry(WRITES, [{ index: message.id, data: message.record }], true);
      else if (message.kind === "written")
        this.#acknowledge(this.#originals(to, from, WRITES).get(message.id));
    });
    if (arrivals.length === 0) return undefined;
    return () => {
      for (const arrived of arrivals) arrived();
    };
  }

  /** Records a message, and returns the check for its arrival. */
  #carry(from: string, to: string, sequence: string, items: readonly Item[], hasTimer: boolean): () => void {
    const { clock } = this.#network;
    const originals = this.#originals(from, to, sequence);
    const sentMs = clock.nowMs();
    const sizes = items.map(({ index, data }) => [index, data.length] as const);
    this.bulkMessages++;
    return () => {
      const repeated = sizes.filter(([index]) => this.#hasSufficed(originals.get(index), hasTimer, sentMs));
      const bytes = repeated.reduce((sum, [, length]) => sum + length, 0);
      if (bytes > BULK_BYTES)
        this.#fail(
          `${from} has sent ${bytes} bytes to ${to} again without cause: number ${repeated[0]![0]} of ${sequence}`,
        );
      for (const [index] of sizes) {
        if (!originals.has(index))
          originals.set(index, {
            sentMs,
            arrivedMs: clock.nowMs(),
            acknowledgedMs: Number.POSITIVE_INFINITY,
          });
      }
    };
  }

  #hasSufficed(original: Original | undefined, hasTimer: boolean, copiedMs: number): boolean {
    if (original === undefined || original.sentMs < this.#unreliableAtMs + AFTERMATH_MS) return false;
    if (original.rejectedMs !== undefined && copiedMs < original.rejectedMs + REACTION_MS) return false;
    const { sentMs, arrivedMs, acknowledgedMs } = original;
    if (!hasTimer) return Number.isFinite(acknowledgedMs);
    return acknowledgedMs < arrivedMs + LATE_MS && sentMs >= this.#delayedAtMs + AFTERMATH_MS;
  }

  #acknowledge(original: Original | undefined): void {
    if (original !== undefined)
      original.acknowledgedMs = Math.min(original.acknowledgedMs, this.#network.clock.nowMs());
  }

  #originals(from: string, to: string, sequence: string): Originals {
    const sequences = this.#sent.get(`${from} ${to}`) ?? new Map<string, Originals>();
    const originals = sequences.get(sequence) ?? new Map();
    this.#sent.set(`${from} ${to}`, sequences.set(sequence, originals));
    return originals;
  }
}

const WRITES = "the leaderless writes";

/** Names the sequence within which a message and its reply number their data. */
function sequenceOf(group: GroupId, message: GroupMessage): string {
  const what = "stream" in message ? `the parts of snapshot ${message.stream}` : "the entries";
  return `${what} of group ${group} in term ${message.term}`;
}
