import { BACKUP_LEASE_MS, BACKUP_WINDOW, type ReadBackup } from "../../../protocol/client/backup-requests.ts";
import { RowWriter } from "../../../protocol/client/backup-rows.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { Clock, Log, Timer } from "../../env/env.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { RowCursor } from "../../replica/snapshot/row-cursor.ts";
import { damageOf } from "../../storage/storage-error.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";

export interface BackupStreamsDependencies {
  readonly clock: Pick<Clock, "timer">;
  readonly time: Pick<TimeBudget, "charge" | "defer">;
  readonly log: Log;
  readonly memory: Pick<MemoryAccount, "add" | "isShort">;
}

type Reply = (response: ClientResponse) => void;

interface Stream {
  /** See `Handover.hasSuccessor`. */
  readonly hasSuccessor?: () => boolean;
  /** The response to `openBackup`. */
  readonly opened: ClientResponse;
  readonly cursor: Pick<RowCursor, "read" | "close">;
  readonly writer: RowWriter;
  isAtEnd: boolean;
  /** The number of the first part in `kept`. */
  first: number;
  /** The built parts that the client may lack. A client that gets no response sends its request again. */
  readonly kept: Uint8Array[];
  /** The requests for later parts. A part is being built while there are any. */
  waiting: { readonly part: number; readonly reply: Reply }[];
  lease: Timer | undefined;
}

/** Each pins tables and memtables of the engine. */
const STREAMS_MAX = 8;
const PART_BYTES = 512 * 1024;
/** Parts exceed `PART_BYTES` by up to a slice, or by a large value. This leaves room for the former. */
const KEPT_BYTES_MAX = 5 * 1024 * 1024;
/** One slice takes a fraction of a millisecond. */
const SLICE_ROWS = 256;
const SLICE_BYTES = 128 * 1024;
const SLICE_US = 50;

const END = { kind: "value", value: undefined, ageMs: 0 } as const;
const DECLINED = { ...END, value: new Uint8Array(0) } as const;
const GONE = errorResponse(
  "SNAPSHOT_GONE",
  "there is no such snapshot here: it was not read in time, or the node has restarted",
);
const TOO_MANY = errorResponse("OVERLOADED", `this node keeps ${STREAMS_MAX} snapshots for backups already`);

/**
 * The snapshots that backups read from this node. A client pulls a window of parts at a time, and the node
 * keeps each part until a later request confirms it.
 */
export class BackupStreams {
  readonly #deps: BackupStreamsDependencies;
  readonly #streams = new Map<number, Stream>();

  constructor(deps: BackupStreamsDependencies) {
    this.#deps = deps;
  }

  /** Calls `take` only if the stream is new and there is room for it. */
  open(id: number, take: () => Pick<Stream, "opened" | "cursor" | "hasSuccessor">): ClientResponse {
    const known = this.#streams.get(id);
    if (known !== undefined) return known.opened;
    if ([...this.#streams.values()].filter(({ isAtEnd }) => !isAtEnd).length >= STREAMS_MAX) return TOO_MANY;
    const stream: Stream = {
      ...take(),
      writer: new RowWriter(),
      isAtEnd: false,
      first: 0,
      kept: [],
      waiting: [],
      lease: undefined,
    };
    this.#streams.set(id, stream);
    this.#renew(id, stream);
    return stream.opened;
  }

  read({ stream: id, part, firstMissing }: Omit<ReadBackup, "kind" | "node">, reply: Reply): void {
    const stream = this.#streams.get(id);
    if (part === undefined) {
      this.#close(id, GONE);
      reply(END);
    } else if (stream === undefined) reply(GONE);
    else {
      // Requests can overtake each other, so a later one may have confirmed more.
      const first = Math.max(stream.first, firstMissing ?? part);
      const built = stream.first + stream.kept.length;
      if (first > built || part < first || part >= first + BACKUP_WINDOW) {
        reply(errorResponse("BAD_REQUEST", `cannot read part ${part} of a snapshot after part ${built - 1}`));
        return;
      }
      this.#release(stream, first - stream.first);
      this.#renew(id, stream);
      if (part < built) reply({ ...END, value: stream.kept[part - first] });
      else if (stream.waiting.push({ part, reply }) === 1) this.#beginPart(id, stream);
    }
  }

  closeAll(): void {
    for (const id of [...this.#streams.keys()]) this.#close(id, GONE);
  }

  #beginPart(id: number, stream: Stream): void {
    const { isAtEnd, kept, waiting } = stream;
    const hasRoom = !this.#deps.memory.isShort && bytesOf(kept) < KEPT_BYTES_MAX;
    if (!isAtEnd && (hasRoom || kept.length === 0)) this.#schedule(id, stream);
    else for (const { reply } of waiting.splice(0)) reply(isAtEnd ? END : DECLINED);
  }

  #schedule(id: number, stream: Stream): void {
    this.#deps.time.defer(WORK.background, () => this.#runSlice(id, stream));
  }

  #runSlice(id: number, stream: Stream): void {
    if (this.#streams.get(id) !== stream) return;
    const { cursor, writer } = stream;
    this.#deps.time.charge(SLICE_US);
    try {
      if (!cursor.read(writer, SLICE_ROWS, SLICE_BYTES)) {
        stream.isAtEnd = true;
        cursor.close();
      }
    } catch (error) {
      // After GONE, the backup asks the next leader for a new snapshot.
      const mayRetry = damageOf(error) !== undefined && stream.hasSuccessor?.() === true;
      this.#close(id, mayRetry ? GONE : failureResponse(error, this.#deps.log));
      return;
    }
    if (!stream.isAtEnd && writer.byteLength < PART_BYTES) {
      this.#schedule(id, stream);
      return;
    }
    const built = stream.first + stream.kept.length;
    const value = writer.byteLength === 0 ? undefined : writer.take();
    if (value !== undefined) {
      stream.kept.push(value);
      this.#deps.memory.add(USE.pausedReads, value.length);
    }
    const { waiting } = stream;
    stream.waiting = waiting.filter(({ part }) => part > built);
    if (stream.waiting.length > 0) this.#beginPart(id, stream);
    for (const { part, reply } of waiting) if (part === built) reply({ ...END, value });
  }

  #release(stream: Stream, count: number): void {
    stream.first += count;
    this.#deps.memory.add(USE.pausedReads, -bytesOf(stream.kept.splice(0, count)));
  }

  #renew(id: number, stream: Stream): void {
    stream.lease?.cancel();
    stream.lease = this.#deps.clock.timer(BACKUP_LEASE_MS, () => this.#close(id, GONE));
  }

  #close(id: number, reason: ClientResponse): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#streams.delete(id);
    stream.lease?.cancel();
    if (!stream.isAtEnd) stream.cursor.close();
    this.#release(stream, stream.kept.length);
    for (const { reply } of stream.waiting) reply(reason);
  }
}

function bytesOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
