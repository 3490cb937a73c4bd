import { expect, test } from "bun:test";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";

test("a frozen space keeps its data after a Raft snapshot has switched the banks", () => {
  const shards = shardRange(0);
  const space = new GroupSpace({ shards, writeBack() {} }, new MemoryEngine(), new EngineKeys());
  const install = (value: string): void => {
    const writer = space.receive(() => {});
    writer.add(shards.first, utf8("\0key"), {
      value: utf8(value),
      expiresAt: 0,
      revision: 2,
      isCollection: false,
    });
    writer.finish();
    space.switchBank();
    space.clearInactive();
  };
  install("old");
  const frozen = space.freeze();
  install("new");
  for (const iterator of [frozen.values(shards.first, undefined, utf8("k"), utf8("k")), ...frozen.iterate(0)])
    expect(iterator.next() && fromUtf8(iterator.value)).toBe("old");
});
