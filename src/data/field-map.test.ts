import { expect, spyOn, test } from "bun:test";
import { laggingLeader } from "../../test/support/replica/lagging-leader.ts";
import { utf8 } from "../lib/bytes.ts";
import { createHash, openHash } from "./hash.ts";
import { PageCache } from "./tree/page-cache.ts";

const KEY = utf8("hash");

test.each([
  ["added", [25_000]],
  ["overwritten", [1, 25_000]],
])("a hash grows past 512 fields after more long values were %s than one command may write", (_, lengths) => {
  const { run, apply } = laggingLeader();
  const set = (field: number, length: number) => {
    const response = run((transaction) => {
      const hash = openHash(transaction, KEY) ?? createHash(transaction, KEY);
      hash.set(utf8(String(field)), new Uint8Array(length));
      hash.save("hset");
    });
    apply();
    return response;
  };
  for (const length of lengths) for (let field = 0; field < 512; field++) set(field, length);
  expect(set(512, 1)).toMatchObject({ kind: "value" });
  const found: unknown[] = [];
  run((transaction) => {
    const hash = openHash(transaction, KEY)!;
    found.push(hash.size, hash.get(utf8("0"))?.length, hash.get(utf8("511"))?.length);
  });
  expect(found).toEqual([513, 25_000, 25_000]);
});

test("the length of a long value is known without its page", () => {
  const { run, apply } = laggingLeader();
  const lengths = [300_000, 0, 512, 513];
  run((transaction) => {
    const hash = createHash(transaction, KEY);
    for (const length of lengths) hash.set(utf8(String(length)), new Uint8Array(length));
    hash.save("hset");
  });
  apply();
  using peek = spyOn(PageCache.prototype, "peekOverflow");
  let found: unknown;
  run((transaction) => {
    const hash = openHash(transaction, KEY)!;
    found = [...lengths, "missing"].map((field) => hash.valueLength(utf8(String(field))));
  });
  expect(found).toEqual([...lengths, undefined]);
  expect(peek).not.toHaveBeenCalled();
});
