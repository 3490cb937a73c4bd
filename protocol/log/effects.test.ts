import { expect, test } from "bun:test";
import fc from "fast-check";
import { utf8 } from "../../src/lib/bytes.ts";
import { anyEffects } from "../../test/support/protocol/effects.ts";
import { testSeed } from "../../test/support/seed.ts";
import { ByteWriter, CborReader } from "../cbor.ts";
import { keyspaceId, shardId } from "../ids.ts";
import type { Effects } from "./effects.ts";
import { decodeLogCommand, encodeLogCommand } from "./log-command.ts";

function encode(effects: Effects): Uint8Array {
  const writer = new ByteWriter();
  encodeLogCommand(writer, effects);
  return writer.view();
}

test("a record is decoded as it was encoded", () => {
  const property = fc.property(anyEffects, (effects) => {
    const reader = new CborReader(encode(effects));
    expect(decodeLogCommand(reader)).toEqual(effects);
    expect(reader.remaining).toBe(0);
  });
  fc.assert(property, { seed: testSeed("effects.test.ts") });
});

test("a record has the documented bytes", () => {
  const shard = shardId(7);
  const target = { shard, keyspace: undefined, key: utf8("k") };
  const collection = { shard, keyspace: undefined, id: 9 };
  const bytes = encode({
    kind: "effects",
    revision: 2,
    completion: {
      shard,
      stamp: { session: 9, sequence: 4, acknowledgedBelow: 3 },
      response: { kind: "boolean", value: true },
    },
    mutations: [
      {
        kind: "put",
        ...target,
        event: "set",
        value: utf8("v"),
        deadline: 0,
        isCollection: false,
        indexedDeadline: 0,
      },
      { kind: "delete", ...target, event: "del", indexedDeadline: 6 },
      { kind: "splice", ...target, event: "x", offset: 5, length: 1, value: utf8("v") },
      { kind: "setDeadline", ...target, event: "", deadline: 8, indexedDeadline: 7 },
      { kind: "notify", ...target, event: "expire" },
      { kind: "clear", shard, keyspace: keyspaceId(1) },
      { kind: "putPage", ...collection, page: 1, value: utf8("v") },
      { kind: "editPage", ...collection, page: 1, splices: [{ offset: 5, length: 2, value: utf8("v") }] },
      { kind: "deletePage", ...collection, page: 1 },
      { kind: "deletePages", ...collection, end: 4 },
      { kind: "copyPages", ...collection, fromShard: shardId(3), fromId: 2 },
    ],
  });
  const expected = `0d 9f 02  86 07 09 04 03 1882 81f5
    00 07 00 416b 01 4176 00 f4 00
    01 07 00 416b 02 06
    02 07 00 416b 00 6178 05 01 4176
    03 07 00 416b 05 08 07
    04 07 00 416b 03
    05 07 01
    06 07 00 09 01 4176
    07 07 00 09 01 01 05 02 4176
    08 07 00 09 01
    09 07 00 09 04
    0a 07 00 09 03 02 ff`;
  expect(Buffer.from(bytes).toString("hex")).toBe(expected.replace(/\s/g, ""));
});
