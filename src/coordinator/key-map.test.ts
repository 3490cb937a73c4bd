import { expect, test } from "bun:test";
import { keyspaceId, shardId } from "../../protocol/ids.ts";
import { lockHashOf } from "../../protocol/log/batch-commands.ts";
import { utf8 } from "../lib/bytes.ts";
import { KeyMap } from "./key-map.ts";

function collidingKeys(): [string, string] {
  const byHash = new Map<number, string>();
  for (let i = 0; ; i++) {
    const hash = lockHashOf(utf8(`key:${i}`));
    if (byHash.has(hash)) return [byHash.get(hash)!, `key:${i}`];
    byHash.set(hash, `key:${i}`);
  }
}

test("keys with one hash, and one key in several shards or keyspaces, stay apart", () => {
  const [first, second] = collidingKeys();
  const itemsWith = (value: string) =>
    [
      { shard: shardId(0), keyspace: undefined, key: utf8(first) },
      { shard: shardId(0), keyspace: undefined, key: utf8(second) },
      { shard: shardId(1), keyspace: undefined, key: utf8(first) },
      { shard: shardId(0), keyspace: keyspaceId(1), key: utf8(first) },
    ].map((placed) => ({ ...placed, value }));
  const [older, newer] = [itemsWith("old"), itemsWith("new")];
  const map = new KeyMap<(typeof older)[number]>();
  for (const item of older) expect([map.get(item), map.set(item)]).toEqual([undefined, undefined]);
  expect(newer.map((item) => map.set(item))).toEqual(older);
  expect(older.map((item) => map.get(item))).toEqual(newer);
  expect([...map.values()]).toEqual(newer);
});
