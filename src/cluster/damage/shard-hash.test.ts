import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { DIRECTORY, openStore } from "../../../test/support/storage/damaged-store.ts";
import { utf8 } from "../../lib/bytes.ts";
import { ApplyBuffer } from "../../replica/state/apply-buffer.ts";
import { type Bank, EngineKeys } from "../../replica/state/engine-keys.ts";
import { GroupData } from "../../replica/state/group-data.ts";
import { ShardHash } from "./shard-hash.ts";

const SHARD = shardId(1);

async function digestOf(bank: Bank, stepBytes: number, lastByte: number): Promise<string> {
  const engine = await openStore(new MemoryFileSystem(), DIRECTORY, {});
  const [keys, shards] = [new EngineKeys(), shardRange(0, 2)];
  keys.use(shards, bank);
  const batch = engine.newBatch();
  for (let n = 0; n < 3000; n++)
    batch.put(keys.of(SHARD, undefined, utf8(`key${n}`)), utf8(`${n}`), n, 2 + n);
  batch.put(keys.ofPage(SHARD, undefined, 7, 0), new Uint8Array(70_000).fill(lastByte, -1));
  // These rows must not count.
  batch.put(keys.ofReply(SHARD, 1, stepBytes), utf8("reply"));
  batch.put(keys.of(shardId(0), undefined, utf8("key")), utf8(`${stepBytes}`), 0, 2);
  engine.writeUnlogged(batch);
  const hash = new ShardHash(engine, new GroupData(shards, keys, new ApplyBuffer(engine), ""), SHARD);
  batch.put(keys.of(SHARD, undefined, utf8("later")), utf8(`${stepBytes}`), 0, 2);
  engine.writeUnlogged(batch);
  while (hash.digest === undefined) Array.from(hash.advance(stepBytes));
  hash.close();
  await engine.close();
  return hash.digest.toString(16);
}

test("the digest of a shard is the same in every version, in both banks, at any rate, and despite later writes", async () => {
  const RELEASED = "30a1af596d2b91a7";
  expect([await digestOf(0, 1000, 0), await digestOf(1, 1e9, 0)]).toEqual([RELEASED, RELEASED]);
  expect(await digestOf(0, 1000, 1)).not.toBe(RELEASED);
});
