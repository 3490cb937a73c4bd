import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { RespWriter } from "../../../protocol/resp/resp.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { createHash } from "../../data/hash.ts";
import { utf8 } from "../../lib/bytes.ts";
import { scanCollection } from "./collection-parts.ts";

test("a scan holds no values in memory while it pauses", () => {
  const reply = new RespWriter(new ByteWriter());
  const unwritten: number[] = [];
  let readBytes = 0;
  laggingLeader().run((transaction) => {
    const hash = createHash(transaction, utf8("hash"));
    for (let i = 0; i < 20; i++) hash.set(utf8(String(i)), new Uint8Array(1000));
    const args = ["HSCAN", "hash", "0", "MATCH", "1*", "COUNT", "20"].map(utf8);
    const steps = scanCollection(
      transaction.work,
      args,
      reply,
      () => hash,
      (cursor) => {
        readBytes += cursor.value().length;
        return cursor.value();
      },
    );
    while (!steps.next().done) unwritten.push(readBytes - reply.length);
  });
  expect([readBytes, Math.max(...unwritten)]).toEqual([11_000, 0]);
});
