/**
 * Client sessions: a write that is retried takes effect once (Raft thesis §6.3).
 *
 * Every write of a session has a sequence number, and the shard remembers the responses that the client has
 * not acknowledged. A write that arrives again, after a lost response or through another leader, gets the
 * remembered response. The table is replicated state: all replicas change it at the same log position, and
 * sessions expire by log time.
 */

import { errorResponse } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";
import { copiedValue } from "../../data/responses.ts";
import { broken } from "../../lib/assert.ts";
import {
  fromPlain,
  type KeptResponse,
  type SessionDump,
  toPlain,
  validateSessionDump,
} from "./session-dump.ts";
import type { StoredReplies } from "./stored-replies.ts";

export interface SessionLimits {
  /** A session that is idle for this long, in log time, expires. */
  readonly idleMs: number;
  /** The maximum number of sessions of a shard. Opening one more evicts the least recently used one. */
  readonly sessionsMax: number;
  /**
   * The maximum number of unacknowledged responses that a shard keeps. Beyond it, the least recently used
   * session is evicted. A long response counts as several. The limit is needed because the responses are
   * copied into every sealed memtable and snapshot.
   */
  readonly responsesMax: number;
}

export const DEFAULT_SESSION_LIMITS: SessionLimits = {
  idleMs: 60 * 60 * 1000,
  sessionsMax: 4096,
  responsesMax: 128 * 1024,
};
/** The maximum number of unacknowledged writes of one session. */
export const SESSION_WINDOW_MAX = 4096;

export const SESSION_EXPIRED = errorResponse(
  "SESSION_EXPIRED",
  "the session has expired: an earlier attempt of this write may or may not have been applied",
);

/**
 * A response with a longer value is stored in the engine, not in memory. All replicas must use the same
 * limit.
 */
const INLINE_BYTES_MAX = 256;
/**
 * How a response's value counts toward `responsesMax`: every 64 bytes in memory count as one response, and so
 * do every 16 KiB in the engine.
 */
const INLINE_BYTES_PER_RESPONSE = 64;
const STORED_BYTES_PER_RESPONSE = 16 * 1024;

interface Session {
  readonly id: number;
  lastUsedMs: number;
  /** The client has received the responses below this sequence number. */
  acknowledgedBelow: number;
  readonly responses: Map<number, KeptResponse>;
}

export class SessionTable {
  readonly #stored: StoredReplies;
  readonly #limits: SessionLimits;
  readonly #sessions = new Map<number, Session>();
  #weight = 0;
  #next = 1;

  constructor(stored: StoredReplies, limits: SessionLimits = DEFAULT_SESSION_LIMITS) {
    this.#stored = stored;
    this.#limits = limits;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** A measure of the table's memory. A session counts 1, and a response at least 1 (`weightOf`). */
  get weight(): number {
    return this.#weight + this.#sessions.size;
  }

  list(): readonly { readonly id: number; readonly lastUsedMs: number }[] {
    return [...this.#sessions.values()];
  }

  evict(id: number): void {
    this.#evict(this.#sessions.get(id)!);
  }

  /** Opens a session. Returns its id, which this shard has never used before. */
  open(timeMs: number): number {
    for (const session of this.#sessions.values()) {
      if (session.lastUsedMs + this.#limits.idleMs < timeMs) this.#evict(session);
    }
    while (this.#sessions.size >= this.#limits.sessionsMax) this.#evict(this.#leastRecentlyUsed(undefined));
    // Derive the id from the current time. If ids began at 1, a cluster that is recreated on the same
    // addresses would hand out ids that clients of the old cluster still use.
    const id = Math.max(this.#next, Math.floor(timeMs));
    this.#next = id + 1;
    this.#sessions.set(id, { id, lastUsedMs: timeMs, acknowledgedBelow: 1, responses: new Map() });
    return id;
  }

  /**
   * Returns `undefined` if the write is new and must be executed. Otherwise returns the remembered response,
   * or `SESSION_EXPIRED` if that response is gone.
   */
  lookup({ session: id, sequence }: SessionStamp): WriteResponse | undefined {
    if (id === 0) return undefined;
    const session = this.#sessions.get(id);
    if (session === undefined || sequence < session.acknowledgedBelow) return SESSION_EXPIRED;
    const response = session.responses.get(sequence);
    if (response?.kind !== "stored") return response;
    return copiedValue(
      this.#stored.get(id, sequence) ??
        broken(`reply ${sequence} of session ${id} is missing from the engine`),
    );
  }

  /**
   * Remembers a copy of the response to a new write. Does nothing if the session was evicted after the leader
   * executed the write.
   */
  remember(
    stamp: SessionStamp,
    timeMs: number,
    response: WriteResponse,
    inlineBytesMax = INLINE_BYTES_MAX,
  ): void {
    const session = this.#sessions.get(stamp.session);
    if (session === undefined) return;
    const kept =
      response.kind === "value" ? this.#keepValue(stamp, response.value, inlineBytesMax) : response;
    session.lastUsedMs = timeMs;
    session.responses.set(stamp.sequence, kept);
    this.#weight += weightOf(kept);
    this.#acknowledge(session, stamp.acknowledgedBelow);
    while (this.#weight > this.#limits.responsesMax && this.#sessions.size > 1) {
      this.#evict(this.#leastRecentlyUsed(session));
    }
  }

  /** The table as plain data, for `restore`. */
  dump(): unknown {
    const rows = [...this.#sessions.values()].map(({ id, lastUsedMs, acknowledgedBelow, responses }) => {
      const plain = [...responses].map(([sequence, response]) => [sequence, toPlain(response)] as const);
      return [id, lastUsedMs, acknowledgedBelow, plain] as const;
    });
    return [this.#next, rows] satisfies SessionDump;
  }

  restore(dump: unknown): void {
    const [next, rows] = dump as SessionDump;
    this.#next = next;
    this.#sessions.clear();
    this.#weight = 0;
    for (const [id, lastUsedMs, acknowledgedBelow, plain] of rows) {
      const responses = new Map(plain.map(([sequence, response]) => [sequence, fromPlain(response)]));
      for (const response of responses.values()) this.#weight += weightOf(response);
      this.#sessions.set(id, { id, lastUsedMs, acknowledgedBelow, responses });
    }
  }

  /** Throws `ProtocolError` (BAD_REQUEST) if `dump` is not a table of sessions. */
  checkDump(dump: unknown): void {
    const { sessionsMax, responsesMax } = this.#limits;
    validateSessionDump(dump, sessionsMax, Math.max(responsesMax, SESSION_WINDOW_MAX));
  }

  #keepValue(stamp: SessionStamp, value: Uint8Array | undefined, inlineBytesMax: number): KeptResponse {
    if (value === undefined || value.length <= inlineBytesMax) return copiedValue(value);
    this.#stored.put(stamp.session, stamp.sequence, value);
    return { kind: "stored", bytes: value.length };
  }

  /**
   * Drops the responses with sequence numbers below `below`. The cost is bounded by the number of stored
   * responses, even if a client sends a huge `below`.
   */
  #acknowledge(session: Session, below: number): void {
    const from = session.acknowledgedBelow;
    if (below <= from) return;
    if (below - from > session.responses.size) {
      for (const sequence of session.responses.keys()) if (sequence < below) this.#drop(session, sequence);
    } else {
      for (let sequence = from; sequence < below; sequence++) this.#drop(session, sequence);
    }
    session.acknowledgedBelow = below;
  }

  #drop(session: Session, sequence: number): void {
    const response = session.responses.get(sequence);
    if (response === undefined) return;
    session.responses.delete(sequence);
    this.#weight -= weightOf(response);
    if (response.kind === "stored") this.#stored.delete(session.id, sequence);
  }

  #evict(session: Session): void {
    for (const sequence of session.responses.keys()) this.#drop(session, sequence);
    this.#sessions.delete(session.id);
  }

  #leastRecentlyUsed(except: Session | undefined): Session {
    let oldest: Session | undefined;
    for (const session of this.#sessions.values()) {
      if (session !== except && (oldest === undefined || session.lastUsedMs < oldest.lastUsedMs))
        oldest = session;
    }
    return oldest!;
  }
}

function weightOf(response: KeptResponse): number {
  if (response.kind === "stored") return Math.ceil(response.bytes / STORED_BYTES_PER_RESPONSE);
  return response.kind === "value"
    ? 1 + Math.ceil((response.value?.length ?? 0) / INLINE_BYTES_PER_RESPONSE)
    : 1;
}
