/** What clients read of a record. */

import { NO_COMMON_DEADLINE } from "../../protocol/client/data-messages.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientResponse, Exists, Get, QuorumSettings, Ttl } from "../../protocol/messages.ts";
import { hasExpired } from "../data/deadlines.ts";
import { equalBytes, utf8 } from "../lib/bytes.ts";
import { totalOf } from "./core/counter.ts";
import { expiryOf, type LeaderlessRecord, type Sibling, type SiblingsRecord } from "./core/record.ts";
import { encodeVector } from "./core/record-format.ts";
import { NO_SIBLINGS } from "./core/siblings.ts";
import type { Timestamp } from "./core/version.ts";

/** The maximum number of bytes of siblings that fit into one response, beside their context. */
export const SIBLINGS_BYTES_MAX = CLIENT_FRAME_BYTES_MAX - 64 * 1024;

/** A read of one key. */
export type KeyRead = Get | Exists | Ttl;

/** A value that is neither deleted nor expired. */
export interface LiveValue {
  readonly value: Uint8Array;
  /** Milliseconds since the epoch; 0 for never. */
  readonly expiresAt: number;
}

/** The response to a read. `record` is `undefined` if no replica has one. */
export function responseToRead(
  request: KeyRead,
  conflicts: QuorumSettings["conflicts"],
  record: LeaderlessRecord | undefined,
  nowMs: number,
): ClientResponse {
  if (request.kind === "get" && conflicts === "siblings") {
    return siblingsResponse((record as SiblingsRecord | undefined) ?? NO_SIBLINGS, nowMs);
  }
  const live = liveValueOf(record, nowMs);
  if (request.kind === "get") return { kind: "value", value: live?.value, ageMs: 0 };
  if (request.kind === "exists") return { kind: "boolean", value: live !== undefined };
  if (live === undefined) return { kind: "integer", value: -2n };
  const { expiresAt } = live;
  if (request.form === "common" && record?.kind === "siblings") {
    const siblings = distinctSiblings(record, nowMs);
    const bytes = siblings.reduce((sum, { value }) => sum + value.length, 0);
    if (
      siblings.some((sibling) => sibling.expiresAt !== expiresAt) ||
      (siblings.length > 1 && bytes > SIBLINGS_BYTES_MAX)
    )
      return { kind: "integer", value: NO_COMMON_DEADLINE };
  }
  if (expiresAt === 0) return { kind: "integer", value: -1n };
  return {
    kind: "integer",
    value: BigInt(request.form === "left" ? Math.round(expiresAt - nowMs) : expiresAt),
  };
}

/** The value of a key, or the newest of its siblings. */
export function liveValueOf(record: LeaderlessRecord | undefined, nowMs: number): LiveValue | undefined {
  switch (record?.kind) {
    case undefined:
      return undefined;
    case "register": {
      const { value } = record;
      const expiresAt = expiryOf(record);
      return value === undefined || hasExpired(expiresAt, nowMs) ? undefined : { value, expiresAt };
    }
    case "siblings":
      return record.values.findLast(({ expiresAt }) => !hasExpired(expiresAt, nowMs));
    case "counter": {
      const exists = record.parts.some((part) => part.timestamp !== part.removedTimestamp);
      return exists ? { value: utf8(String(totalOf(record))), expiresAt: 0 } : undefined;
    }
  }
}

/**
 * The newest value, and the oldest others that fit into a response: a context cannot cover an actor's value
 * without its older ones. The context excludes the omitted values, so a write with it leaves them for the
 * next read.
 */
function siblingsResponse(record: SiblingsRecord, nowMs: number): ClientResponse {
  const distinct = distinctSiblings(record, nowMs);
  const omitted: Sibling[] = [];
  let bytes = distinct.at(-1)?.value.length ?? 0;
  for (const sibling of distinct.slice(0, -1)) {
    const isAfterOmitted = omitted.some(({ actor }) => actor === sibling.actor);
    if (isAfterOmitted || bytes + sibling.value.length > SIBLINGS_BYTES_MAX) omitted.push(sibling);
    else bytes += sibling.value.length;
  }
  const values = distinct.filter((sibling) => !omitted.includes(sibling)).map(({ value }) => value);
  const seen = record.seen.map((dot) => {
    const oldest = omitted.find(({ actor }) => actor === dot.actor);
    return oldest === undefined ? dot : { actor: dot.actor, timestamp: (oldest.timestamp - 1) as Timestamp };
  });
  return { kind: "siblings", values, context: encodeVector(seen) };
}

/** A write that was retried on another node is stored twice. */
function distinctSiblings({ values }: SiblingsRecord, nowMs: number): readonly Sibling[] {
  const live = values.filter(({ expiresAt }) => !hasExpired(expiresAt, nowMs));
  return live.filter(({ value }, at) => live.findLastIndex((other) => equalBytes(other.value, value)) === at);
}
