/** How many bytes the versions of a value take on disk. */
import { NO_SESSION, type QuorumSettings } from "../../protocol/messages.ts";
import { type Change, changeOf } from "../../src/leaderless/changes.ts";
import type { LeaderlessRecord } from "../../src/leaderless/core/record.ts";
import { encodeRecord } from "../../src/leaderless/core/record-format.ts";
import { actor, timestampAt } from "../../src/leaderless/core/version.ts";
import { utf8 } from "../../src/lib/bytes.ts";

const WRITERS = 3;

/** By kind of keyspace, after each of three replicas has coordinated a write of the key. */
export function versionBytes(): Record<QuorumSettings["conflicts"], number> {
  return { lww: bytesOf("lww"), siblings: bytesOf("siblings"), counter: bytesOf("counter") };
}

function bytesOf(conflicts: QuorumSettings["conflicts"]): number {
  let record: LeaderlessRecord | undefined;
  const value = utf8("value");
  const target = { stamp: NO_SESSION, key: utf8("key") } as const;
  for (let writer = 1; writer <= WRITERS; writer++) {
    const at = { actor: actor(writer), timestamp: timestampAt(writer), nowMs: writer };
    const write =
      conflicts === "counter"
        ? ({ kind: "increment", ...target, delta: 1n } as const)
        : ({ kind: "put", ...target, value, condition: "always" } as const);
    record = (changeOf(write, conflicts, record, at) as Change).record;
  }
  return encodeRecord(record!).length - (conflicts === "counter" ? 0 : value.length);
}
