import { expect, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { laggingLeader } from "../../test/support/replica/lagging-leader.ts";
import { emptyHeader, encodeMetadata } from "../data/collection-header.ts";
import { encodeFieldExpiry } from "../data/field-expiry.ts";
import { utf8 } from "../lib/bytes.ts";
import { FetchedKeys } from "./fetched-keys.ts";

test("each hash whose fields keep expiring moves the time of a batch only a few times", () => {
  const keys = new FetchedKeys(shardRange(0, 1), laggingLeader().machine.data.draftCache);
  const state = encodeFieldExpiry({ first: 1, last: 1000, count: 1000, hasPersistentFields: false });
  const value = encodeMetadata({ ...emptyHeader("hash"), state }, new Uint8Array(0));
  const entry = { value, expiresAt: 0, revision: 2, isCollection: true };
  let nowMs = 0;
  const changes = ["first", "second"].map((name) => {
    keys.add(
      { kind: "key", shard: shardId(0), keyspace: undefined, key: utf8(name), tokens: [] },
      { kind: "key", entry, unchanged: [], pages: [] },
    );
    const startMs = nowMs;
    while (keys.expiresUntil(nowMs + 1)) keys.setTime(++nowMs);
    return nowMs - startMs;
  });
  expect(changes).toEqual([4, 4]);
});
