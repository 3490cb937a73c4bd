import { expect, test } from "bun:test";
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { encodeResult } from "../../../../protocol/client/call-codec.ts";
import type { LocalCall } from "../../../../protocol/client/local-pipeline.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { Settlements } from "./settlements.ts";

test("settlements of a key do not wait for earlier ones, and are repeated until they succeed", async () => {
  const clock = new VirtualClock();
  const sent: { readonly count: number; readonly sink: ReplySink }[] = [];
  const settlements = new Settlements({
    clock,
    runId: "0123456789abcdef",
    handler: {
      execute: (call, sink) => void sent.push({ count: (call as LocalCall).pipeline!.steps.length, sink }),
    },
  });
  const stepsInFlight = async (): Promise<number> => {
    let isOver = false;
    clock.timer(1000, () => {
      isOver = true;
    });
    await clock.until(() => isOver, 2000);
    return sent.reduce((sum, { count }) => sum + count, 0);
  };
  const executed = (count: number) => {
    const replies = Array.from({ length: count }, () => utf8(":1\r\n"));
    const writer = new ByteWriter();
    encodeResult(writer, { replies, messages: [] });
    return { kind: "value", value: writer.copy() } as const;
  };

  // As many workers can pop in each commit. If their settlements fell behind, the receipts would time out.
  for (const total of [1000, 2000]) {
    for (let i = 0; i < 1000; i++)
      settlements.settle({ id: settlements.nextId(), keyspace: undefined, key: utf8("jobs") }, "delivered");
    expect(await stepsInFlight()).toBe(total);
  }

  const [refused, partial, ...others] = sent.splice(0);
  refused!.sink.reply(0, errorResponse("UNAVAILABLE", "no leader"));
  partial!.sink.reply(0, executed(1));
  for (const { count, sink } of others) sink.reply(0, executed(count));
  expect(await stepsInFlight()).toBe(refused!.count + partial!.count - 1);
  expect(settlements.isIdle).toBe(false);
  for (const { count, sink } of sent) sink.reply(0, executed(count));
  expect(settlements.isIdle).toBe(true);
});
