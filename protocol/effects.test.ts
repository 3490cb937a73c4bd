import { expect, test } from "bun:test";
import fc from "fast-check";
import { utf8 } from "../src/lib/bytes.ts";
import { anyEffects } from "../test/support/protocol/effects.ts";
import { testSeed } from "../test/support/seed.ts";
import { ByteWriter, CborReader } from "./cbor.ts";
import type { Effects } from "./effects.ts";
import { keyspaceId, shardId } from "./ids.ts";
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
  const bytes = encode({
    kind: "effects",
    revision: 2,
    completion: {
      shard,
      stamp: { session: 9, sequence: 4, acknowledgedBelow: 3 },
      response: { kind: "boolean", value: true },
    },
    mutations: [
      { kind: "put", ...target, event: "set", value: utf8("v"), deadline: 0, isCollection: false },
      { kind: "delete", ...target, event: "del" },
      { kind: "splice", ...target, event: "x", offset: 5, length: 1, value: utf8("v") },
      { kind: "setDeadline", ...target, event: "", deadline: 8 },
      { kind: "notify", ...target, event: "expire" },
      { kind: "clear", shard, keyspace: keyspaceId(1) },
    ],
  });
  const expected = `0d 9f 02  86 07 09 04 03 1882 81f5
    00 07 00 416b 01 4176 00 f4
    01 07 00 416b 02
    02 07 00 416b 00 6178 05 01 4176
    03 07 00 416b 05 08
    04 07 00 416b 03
    05 07 01 ff`;
  expect(Buffer.from(bytes).toString("hex")).toBe(expected.replace(/\s/g, ""));
});
