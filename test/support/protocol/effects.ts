import fc from "fast-check";
import { keyspaceId, shardId } from "../../../protocol/ids.ts";
import type { Effects } from "../../../protocol/log/effects.ts";
import { anyResponse, wholeNumber } from "./arbitraries.ts";

const bytes = fc.uint8Array({ maxLength: 30 });
const shard = fc.nat(1023).map(shardId);
const inShard = { shard, keyspace: fc.constantFrom(undefined, keyspaceId(1), keyspaceId(2 ** 32 - 1)) };
const onKey = { ...inShard, key: bytes, event: fc.constantFrom("", "set", "incrby", "rename_to") };
const onPage = { ...inShard, id: wholeNumber, page: wholeNumber };
const stamp = fc.record({ session: wholeNumber, sequence: wholeNumber, acknowledgedBelow: wholeNumber });
const response = anyResponse.filter(({ kind }) => ["boolean", "integer", "value", "error"].includes(kind));

export const anyEffects = fc.record({
  kind: fc.constant("effects"),
  revision: wholeNumber,
  completion: fc.option(fc.record({ shard, stamp, response }), { nil: undefined, freq: 2 }),
  mutations: fc.array(
    fc.oneof(
      fc.record({
        kind: fc.constant("put"),
        ...onKey,
        value: bytes,
        deadline: wholeNumber,
        isCollection: fc.boolean(),
        indexedDeadline: wholeNumber,
      }),
      fc.record({
        kind: fc.constant("splice"),
        ...onKey,
        offset: wholeNumber,
        length: wholeNumber,
        value: bytes,
      }),
      fc.record({
        kind: fc.constant("setDeadline"),
        ...onKey,
        deadline: wholeNumber,
        indexedDeadline: wholeNumber,
      }),
      fc.record({ kind: fc.constant("delete"), ...onKey, indexedDeadline: wholeNumber }),
      fc.record({ kind: fc.constant("notify"), ...onKey }),
      fc.record({ kind: fc.constant("putPage"), ...onPage, value: bytes }),
      fc.record({
        kind: fc.constant("editPage"),
        ...onPage,
        splices: fc.array(fc.record({ offset: wholeNumber, length: wholeNumber, value: bytes }), {
          maxLength: 3,
        }),
      }),
      fc.record({ kind: fc.constant("deletePage"), ...onPage }),
      fc.record({ kind: fc.constant("deletePages"), ...inShard, id: wholeNumber, end: wholeNumber }),
      fc.record({
        kind: fc.constant("copyPages"),
        ...inShard,
        id: wholeNumber,
        fromShard: shard,
        fromId: wholeNumber,
      }),
      fc.record({ kind: fc.constant("clear"), ...inShard }),
    ),
    { maxLength: 4 },
  ),
}) as fc.Arbitrary<Effects>;
