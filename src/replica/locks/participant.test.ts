import { expect, test } from "bun:test";
import { CborReader } from "../../../protocol/cbor.ts";
import type { Need } from "../../../protocol/client/participant-requests.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { LockTable } from "./lock-table.ts";
import { Participant, type ParticipantDependencies } from "./participant.ts";

const id = { generation: 1, number: 1 };
const shard = shardId(0);
const lockOf = (hash: number): BatchCommand => ({
  kind: "lock",
  id,
  locks: [{ shard, keyspace: undefined, hashes: [hash] }],
});

test("without an entry, a leader that may be deposed returns only the pages of keys whose lock it has applied", () => {
  const applied = new LockTable();
  applied.apply(lockOf(1), 0);
  const machine = { data: { shards: shardRange(0) }, locks: applied };
  const overlay = { findPage: () => Uint8Array.of(7) };
  const participant = new Participant({
    machine,
    overlay,
  } as unknown as ParticipantDependencies);
  const returnsPage = (lockHash: number) => {
    const needs: Need[] = [{ kind: "page", shard, keyspace: undefined, lockHash, id: 5, page: 1 }];
    const response = participant.read({ kind: "lockKeys", shard, id, needs }, 0);
    const reader = new CborReader((response as { value: Uint8Array }).value);
    reader.uint();
    return !reader.takeNil();
  };
  expect([1, 2].map(returnsPage)).toEqual([true, false]);
  participant.locks.apply(lockOf(2), 0);
  expect(returnsPage(2)).toBeFalse();
  applied.apply(lockOf(2), 0);
  expect(returnsPage(2)).toBeTrue();
});
