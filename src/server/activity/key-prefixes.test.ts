import { expect, test } from "bun:test";
import { type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { xxh32 } from "../../lib/hash.ts";
import { seededRandom } from "../../lib/prng.ts";
import { keyPrefixes } from "./key-prefixes.ts";
import { RequestSampler } from "./request-sampler.ts";

const hex = (n: number): string =>
  xxh32(bytesOfName(`${n}`))
    .toString(16)
    .padStart(8, "0");
const binary = (n: number): string => Buffer.from(hex(n) + hex(-n), "hex").toString("latin1");

/** The prefixes after 20 seconds with 500 steps each. */
function prefixesOf(keysOf: (n: number) => readonly string[], keyspace?: KeyspaceId) {
  const sampler = new RequestSampler(seededRandom(1), 0);
  for (let n = 0; n < 10_000; n++) {
    sampler.tick(2 * n);
    if (sampler.isDue()) sampler.record("binary", "step", keyspace, keysOf(n).map(bytesOfName));
  }
  return keyPrefixes(sampler.samples, (id) => (id === 1 ? "shop" : ""));
}

test.each<[string, (n: number) => string[], string[]]>([
  ["one queue", (n) => [`bull:mail:${n}`, "bull:mail:wait"], ["bull:mail:"]],
  ["several queues", (n) => [`bull:mail:${n}`, "bull:match:wait"], ["bull:"]],
  ["an id in the middle", (n) => [`user:${n}:cart`, `user:${n}:orders`], ["user:"]],
  ["a name in the middle", (n) => [`user:x${hex(n)}:cart`], ["user:"]],
  ["UUIDs", (n) => [`celery-task-meta-${hex(n)}-${hex(-n)}`], ["celery-task-meta-"]],
  ["padded numbers", (n) => [`key:${String(n).padStart(12, "0")}`], ["key:"]],
  ["a leading separator", (n) => [`:1:views.${n}`], [":1:views."]],
  ["different hash tags", (n) => [`{user${n}}:cart`, `{user${n + 1}}:cart`], ["{user"]],
  ["no separator", (n) => [`key${n}`, `key${n + 1}`, "counter"], ["key", "counter"]],
  ["one hot key", () => ["session:4f1c"], ["session:"]],
  ["long keys", (n) => [`${"x".repeat(1000)}:${n}`], ["x".repeat(48)]],
  ["a binary prefix", (n) => [`\xff\x00:${binary(n)}`], ["\xff\x00:"]],
  ["random keys", (n) => [hex(n), binary(n), `${n}`, ""], []],
  ["a rare family", (n) => [n % 500 === 7 ? `rare:${n}` : `usual:${n}`], ["usual:"]],
])("prefixes of %s", (_, keysOf, expected) => {
  expect(prefixesOf(keysOf).map(({ prefix }) => prefix)).toEqual(expected);
});

test("a prefix has its share of the keys, and its keyspace unless that was dropped", () => {
  const keysOf = (n: number): string[] => [`a:${n}`, `b:${n}`, `b:${n}:x`, `b:${n}:y`];
  expect(prefixesOf(keysOf, keyspaceId(1))).toEqual([
    { keyspace: "shop", prefix: "b:", share: 0.75 },
    { keyspace: "shop", prefix: "a:", share: 0.25 },
  ]);
  expect(prefixesOf(keysOf, keyspaceId(2))).toEqual([]);
});
