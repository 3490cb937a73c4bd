import { BACKUP_LEASE_MS } from "../../../protocol/client/backup-requests.ts";
import { RowWriter } from "../../../protocol/client/backup-rows.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { Clock, Log, Timer } from "../../env/env.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { RowCursor } from "../../replica/snapshot/row-cursor.ts";

export interface BackupStreamsDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">;
  readonly log: Log;
  /** The number of reads and writes that this node has served. */
  readonly requests: () => number;
}

type Reply = (response: ClientResponse) => void;

interface Stream {
  /** The response to `openBackup`. */
  readonly opened: ClientResponse;
  readonly cursor: Pick<RowCursor, "read" | "close">;
  readonly writer: RowWriter;
  isAtEnd: boolean;
  /** The part that was last requested, and its response once it is built. */
  part: number;
  response: ClientResponse | undefined;
  /** A client that gets no response sends its request again. */
  waiting: Reply[];
  lease: Timer | undefined;
}

/** Each pins tables and memtables of the engine. */
const STREAMS_MAX = 8;
const PART_BYTES = 512 * 1024;
/** One slice takes a fraction of a millisecond. */
const SLICE_ROWS = 256;
const SLICE_BYTES = 128 * 1024;
/** For this long after another client's request, slices leave the event loop free for a moment. */
const BUSY_MS = 50;
const PAUSE_MS = 1;

const END = { kind: "value", value: undefined, ageMs: 0 } as const;
const GONE = errorResponse(
  "SNAPSHOT_GONE",
  "there is no such snapshot here: it was not read in time, or the node has restarted",
);
const TOO_MANY = errorResponse("OVERLOADED", `this node keeps ${STREAMS_MAX} snapshots for backups already`);

/**
 * The snapshots that backups read from this node. A client pulls part by part, so each takes the memory of
 * one part.
 */
export class BackupStreams {
  readonly #deps: BackupStreamsDependencies;
  readonly #streams = new Map<number, Stream>();
  #requests = 0;
  #busyUntilMs = 0;

  constructor(deps: BackupStreamsDependencies) {
    this.#deps = deps;
  }

  /** Calls `take` only if the stream is new and there is room for it. */
  open(id: number, take: () => Pick<Stream, "opened" | "cursor">): ClientResponse {
    const known = this.#streams.get(id);
    if (known !== undefined) return known.opened;
    if ([...this.#streams.values()].filter(({ isAtEnd }) => !isAtEnd).length >= STREAMS_MAX) return TOO_MANY;
    const stream: Stream = {
      ...take(),
      writer: new RowWriter(),
      isAtEnd: false,
      part: -1,
      response: END,
      waiting: [],
      lease: undefined,
    };
    this.#streams.set(id, stream);
    this.#renew(id, stream);
    return stream.opened;
  }

  /** See `ReadBackup`. */
  read(id: number, part: number | undefined, reply: Reply): void {
    const stream = this.#streams.get(id);
    if (part === undefined) {
      this.#close(id, GONE);
      reply(END);
    } else if (stream === undefined) reply(GONE);
    else if (part === stream.part) {
      if (stream.response === undefined) stream.waiting.push(reply);
      else reply(stream.response);
    } else if (part === stream.part + 1 && stream.response !== undefined) {
      stream.part = part;
      stream.response = undefined;
      stream.waiting.push(reply);
      this.#renew(id, stream);
      this.#schedule(id, stream);
    } else
      reply(errorResponse("BAD_REQUEST", `cannot read part ${part} of a snapshot after part ${stream.part}`));
  }

  /** The node is stopping. */
  closeAll(): void {
    for (const id of [...this.#streams.keys()]) this.#close(id, GONE);
  }

  #schedule(id: number, stream: Stream): void {
    const { clock, requests } = this.#deps;
    if (requests() !== this.#requests) this.#busyUntilMs = clock.nowMs() + BUSY_MS;
    this.#requests = requests();
    if (clock.nowMs() < this.#busyUntilMs) clock.timer(PAUSE_MS, () => this.#runSlice(id, stream));
    else clock.endOfTurn(() => this.#runSlice(id, stream));
  }

  #runSlice(id: number, stream: Stream): void {
    if (this.#streams.get(id) !== stream) return;
    const { cursor, writer } = stream;
    try {
      if (!stream.isAtEnd && !cursor.read(writer, SLICE_ROWS, SLICE_BYTES)) {
        stream.isAtEnd = true;
        cursor.close();
      }
    } catch (error) {
      this.#close(id, failureResponse(error, this.#deps.log));
      return;
    }
    if (!stream.isAtEnd && writer.byteLength < PART_BYTES) {
      this.#schedule(id, stream);
      return;
    }
    const response = writer.byteLength === 0 ? END : { ...END, value: writer.take() };
    stream.response = response;
    for (const reply of stream.waiting.splice(0)) reply(response);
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
    for (const reply of stream.waiting) reply(reason);
  }
}
