import { CborReader } from "../../protocol/cbor.ts";
import { decodeKey } from "../../protocol/client/request-fields.ts";
import { errorResponse, ProtocolError } from "../../protocol/errors.ts";
import type { ClientResponse, QuorumSettings, RestoreData } from "../../protocol/messages.ts";
import { decodeRecord, latestTimestampOf } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { failureOf } from "./errors.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { WriteCoordinator, WriteFailure } from "./write-coordinator.ts";

const RECORD_KINDS = { lww: "register", siblings: "siblings", counter: "counter" } as const;

/**
 * Merges the records of a backup into all replicas of their shard. They keep their timestamps, so a
 * repetition changes nothing.
 */
export function restoreRecords(
  { context, writes }: { readonly context: LeaderlessContext; readonly writes: WriteCoordinator },
  request: RestoreData,
  sets: QuorumSets,
  { conflicts }: QuorumSettings,
  reply: (response: ClientResponse) => void,
): void {
  const { readOnlyReason } = context.store;
  const records =
    readOnlyReason === undefined ? recordsOf(request, conflicts) : errorResponse("READ_ONLY", readOnlyReason);
  if ("kind" in records) {
    reply(records);
    return;
  }
  let left = records.length;
  let firstFailure: WriteFailure | undefined;
  const written = (failure: WriteFailure | undefined): void => {
    firstFailure ??= failure;
    if (--left > 0) return;
    reply(
      firstFailure === undefined ? { kind: "boolean", value: true } : failureOf(firstFailure, sets, "all"),
    );
  };
  for (const [key, record] of records) {
    context.observe(latestTimestampOf(record));
    const place = { shard: request.shard, keyspace: request.keyspace!, key };
    writes.writeBack(place, record, sets, "all", { written });
  }
}

function recordsOf(
  { step, data }: RestoreData,
  conflicts: QuorumSettings["conflicts"],
): readonly (readonly [key: Uint8Array, record: Uint8Array])[] | ClientResponse {
  if (step !== "merge") return errorResponse("BAD_REQUEST", "a leaderless keyspace has no mutations");
  // Replication outlasts the request's frame.
  const reader = new CborReader(new Uint8Array(data));
  const records: [Uint8Array, Uint8Array][] = [];
  try {
    do {
      const key = decodeKey(reader);
      const record = reader.bytes();
      const { kind } = decodeRecord(record);
      if (kind !== RECORD_KINDS[conflicts]) reader.refuse(`a ${kind} record in a keyspace of ${conflicts}`);
      records.push([key, record]);
    } while (reader.remaining > 0);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return errorResponse("BAD_REQUEST", error.message);
  }
  return records;
}
