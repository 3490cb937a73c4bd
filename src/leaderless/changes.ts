/** What a client's write makes of a key's record, or why a leaderless keyspace refuses it. */

import { decodedError, errorResponse, ProtocolError } from "../../protocol/errors.ts";
import type { ClientResponse, ErrorResponse, QuorumSettings, WriteRequest } from "../../protocol/messages.ts";
import { deadlineAllows, deadlineOf, hasExpired } from "../data/deadlines.ts";
import { isInt64 } from "../data/integer.ts";
import { equalBytes } from "../lib/bytes.ts";
import { deleteCounter, increment, NO_COUNTER, totalOf } from "./core/counter.ts";
import {
  type CounterRecord,
  expiryOf,
  type LeaderlessRecord,
  type RegisterRecord,
  type Sibling,
  type SiblingsRecord,
} from "./core/record.ts";
import { decodeVector, EXPIRY_MAX } from "./core/record-format.ts";
import { deleteSiblings, NO_SIBLINGS, putSibling } from "./core/siblings.ts";
import { type Actor, join, nextActor, type Timestamp, type VersionVector } from "./core/version.ts";
import { liveValueOf, SIBLINGS_BYTES_MAX } from "./read-results.ts";

/** A write of one key; a batch is one put for each of its keys. */
export type KeyWrite = Exclude<
  WriteRequest,
  { readonly kind: "batch" | "call" | "clear" | "openSession" | "restoreData" | "transaction" }
>;

export interface Change {
  readonly kind: "change";
  readonly record: LeaderlessRecord;
  readonly response: ClientResponse;
}

/** The moment and the place of a write. */
export interface ChangeAt {
  readonly actor: Actor;
  readonly timestamp: Timestamp;
  readonly nowMs: number;
}

const DONE: ClientResponse = { kind: "boolean", value: true };
const NOTHING_DONE: ClientResponse = { kind: "boolean", value: false };
/** A key with more concurrent values is written without context, again and again. */
const SIBLINGS_MAX = 100;
/**
 * The maximum number of actors that contexts may add to a key's version vector. The vector must fit into a
 * response.
 */
const ACTORS_MAX = 4096;
/** How many 64-bit sums a node may have in one counter, and how far apart their actors are. */
const SUMS_MAX = 64;
const SUM_ACTOR_STEP = 2 ** 32;

/**
 * Applies a write to the record that this replica has. A response without a change means that there is
 * nothing to write.
 */
export function changeOf(
  write: KeyWrite,
  conflicts: QuorumSettings["conflicts"],
  before: LeaderlessRecord | undefined,
  at: ChangeAt,
): Change | ClientResponse {
  switch (conflicts) {
    case "lww":
      return changeRegister(write, before as RegisterRecord | undefined, at);
    case "siblings":
      return changeSiblings(write, (before as SiblingsRecord | undefined) ?? NO_SIBLINGS, at);
    case "counter":
      return changeCounter(write, (before as CounterRecord | undefined) ?? NO_COUNTER, at);
  }
}

function changeRegister(
  write: KeyWrite,
  before: RegisterRecord | undefined,
  { actor, timestamp, nowMs }: ChangeAt,
): Change | ClientResponse {
  const register = (value: Uint8Array | undefined, expiresAt = 0): RegisterRecord => ({
    kind: "register",
    actor,
    timestamp,
    value,
    expiresAt,
  });
  const old = liveValueOf(before, nowMs)?.value;
  switch (write.kind) {
    case "put":
      if (write.condition !== "always") return needsOneOrder("a conditional put");
      return change(register(write.value), DONE);
    case "putWith": {
      if (write.condition !== "always") return needsOneOrder("a conditional put");
      if (write.answersOld) return needsOneOrder("a put that returns the old value");
      if (write.expiry === "keep") return needsOneOrder("a put that keeps the deadline");
      const expiresAt = recordDeadline(write.expiry, write.expiryMs, nowMs);
      // A deadline that has passed deletes, as in other keyspaces.
      return change(
        hasExpired(expiresAt, nowMs) ? register(undefined) : register(write.value, expiresAt),
        DONE,
      );
    }
    case "delete":
      return change(register(undefined), old === undefined ? NOTHING_DONE : DONE);
    case "expire": {
      // The value is copied because the response outlives the borrowed record.
      const oldValue: ClientResponse | undefined = write.answersOld
        ? { kind: "value", value: old?.slice(), ageMs: 0 }
        : undefined;
      if (before === undefined) return oldValue ?? NOTHING_DONE;
      const current = expiryOf(before);
      const expiresAt = recordDeadline(write.expiry, write.expiryMs, nowMs);
      const applies = old !== undefined && deadlineAllows(write.condition, current, expiresAt);
      // The response reveals the record, so the record is replicated even if it is unchanged, as after a
      // read.
      if (!applies) return change(before, oldValue ?? NOTHING_DONE);
      // A concurrent deadline could replace a past one, but cannot undo a deletion.
      if (hasExpired(expiresAt, nowMs)) return change(register(undefined), oldValue ?? DONE);
      return change({ ...before, deadline: { actor, timestamp, expiresAt } }, oldValue ?? DONE);
    }
    case "increment":
      return needsOneOrder("an increment", " or the conflicts counter");
    case "compareAndSet":
      return needsOneOrder("a compare-and-set");
  }
}

function changeSiblings(
  write: KeyWrite,
  before: SiblingsRecord,
  { actor, timestamp, nowMs }: ChangeAt,
): Change | ClientResponse {
  const seen = contextOf(write, before);
  if ("kind" in seen) return seen;
  const live = before.values.filter(({ expiresAt }) => !hasExpired(expiresAt, nowMs));
  const put = (value: Uint8Array, expiresAt: number): Change | ClientResponse => {
    const written: Sibling = { actor, timestamp, value, expiresAt };
    const values = live.filter((sibling) => !isRedundant(sibling, written));
    const record = putSibling({ ...before, values }, seen, written);
    if (record.values.length > SIBLINGS_MAX) {
      return errorResponse(
        "BAD_REQUEST",
        `the key has ${SIBLINGS_MAX} concurrent values; read them, and pass the returned context to the next write`,
      );
    }
    // Merged siblings may exceed the limit already. A put that does not enlarge them is accepted.
    if (bytesOf(record.values) > Math.max(SIBLINGS_BYTES_MAX, bytesOf(live))) {
      return errorResponse(
        "TOO_LARGE",
        `the concurrent values of the key would exceed ${SIBLINGS_BYTES_MAX} bytes; read them, and pass their context to the next write`,
      );
    }
    return change(record, DONE);
  };
  switch (write.kind) {
    case "put":
      return write.condition === "always" ? put(write.value, 0) : needsOneOrder("a conditional put");
    case "putWith":
      if (write.condition !== "always") return needsOneOrder("a conditional put");
      if (write.answersOld) return needsOneOrder("a put that returns the old value");
      if (write.expiry === "keep") return needsOneOrder("a put that keeps the deadline");
      return put(write.value, recordDeadline(write.expiry, write.expiryMs, nowMs));
    case "delete": {
      const record = deleteSiblings({ ...before, values: live }, seen, actor, timestamp);
      return change(record, record.values.length < live.length ? DONE : NOTHING_DONE);
    }
    case "expire":
      return errorResponse("BAD_REQUEST", "a keyspace with siblings sets deadlines only with a put");
    case "increment":
      return needsOneOrder("an increment", " or the conflicts counter");
    case "compareAndSet":
      return needsOneOrder("a compare-and-set");
  }
}

function bytesOf(siblings: readonly Sibling[]): number {
  return siblings.reduce((sum, { value }) => sum + value.length, 0);
}

/** Whether `written` has the same value as `sibling`, and lives at least as long. */
function isRedundant(sibling: Sibling, written: Sibling): boolean {
  const isOutlived = written.expiresAt === 0 || hasExpired(sibling.expiresAt, written.expiresAt);
  return isOutlived && equalBytes(sibling.value, written.value);
}

/**
 * The changes that a write replaces. Without a context, a delete replaces all values and a put none. Redis
 * clients send no `quorum`, and all their writes replace all values.
 */
function contextOf({ kind, quorum }: KeyWrite, before: SiblingsRecord): VersionVector | ErrorResponse {
  if (quorum === undefined) return before.seen;
  if (quorum.context === undefined) return kind === "delete" ? before.seen : [];
  try {
    const context = decodeVector(quorum.context);
    if (join(before.seen, context).length <= Math.max(ACTORS_MAX, before.seen.length)) return context;
    return errorResponse(
      "BAD_REQUEST",
      "the context has too many versions; pass the context of a read of this key",
    );
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return errorResponse("BAD_REQUEST", error.message);
  }
}

function changeCounter(
  write: KeyWrite,
  before: CounterRecord,
  { actor, timestamp, nowMs }: ChangeAt,
): Change | ClientResponse {
  if (write.kind === "delete") {
    const existed = liveValueOf(before, nowMs) !== undefined;
    return change(deleteCounter(before, timestamp), existed ? DONE : NOTHING_DONE);
  }
  if (write.kind !== "increment") {
    return errorResponse(
      "BAD_REQUEST",
      "a keyspace of counters takes increments and deletions, and no other writes",
    );
  }
  const value = totalOf(before) + write.delta;
  if (!isInt64(value))
    return decodedError("NOT_AN_INTEGER", `the counter would be ${value}, beyond 64 bits: an overflow`);
  // This node's sum can overflow while those of other nodes cancel it out. The node then continues in another
  // sum.
  for (let sum = 0; sum < SUMS_MAX; sum++) {
    const record = increment(before, write.delta, nextActor(actor, sum * SUM_ACTOR_STEP), timestamp);
    if (record.parts.every(({ total }) => isInt64(total))) return change(record, { kind: "integer", value });
  }
  return errorResponse(
    "NOT_AN_INTEGER",
    "the sum of this node's increments is too large to store; delete the counter to reset it",
  );
}

function change(record: LeaderlessRecord, response: ClientResponse): Change {
  return { kind: "change", record, response };
}

/** Leaderless keyspaces have no log time: deadlines are wall-clock times, limited by the record format. */
function recordDeadline(expiry: "clear" | "after" | "at", ms: number, nowMs: number): number {
  const wallMs = Math.round(nowMs);
  return Math.min(deadlineOf(expiry, ms, wallMs, wallMs), EXPIRY_MAX);
}

function needsOneOrder(what: string, orElse = ""): ErrorResponse {
  return errorResponse(
    "BAD_REQUEST",
    `${what} needs one order of all writes, which a leaderless keyspace does not have; use a keyspace of the mode raft${orElse}`,
  );
}
