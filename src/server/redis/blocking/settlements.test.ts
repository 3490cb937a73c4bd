import { expect, test } from "bun:test";
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { encodeResult } from "../../../../protocol/client/call-codec.ts";
import type { LocalCall } from "../../../../protocol/client/local-pipeline.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { Settlements } from "./settlements.ts";

const idsIn = ({ pipeline }: LocalCall) =>
  fromUtf8((pipeline!.steps[0] as Uint8Array[])[3]!).split(" ").length;

test("settlements of a key do not wait for earlier ones, and are repeated until they succeed", async () => {
  const clock = new VirtualClock();
  const sent: { readonly count: number; readonly sink: ReplySink }[] = [];
  const settlements = new Settlements({
    clock,
    runId: "0123456789abcdef",
    handler: {
      execute: (call, sink) => void sent.push({ count: idsIn(call as LocalCall), sink }),
    },
  });
  const idsInFlight = async (): Promise<number> => {
    let isOver = false;
    clock.timer(1000, () => {
      isOver = true;
    });
    await clock.until(() => isOver, 2000);
    return sent.reduce((sum, { count }) => sum + count, 0);
  };
  const replied = (reply: string) => {
    const replies = [utf8(`${reply}\r\n`)];
    const writer = new ByteWriter();
    encodeResult(writer, { replies, messages: [] });
    return { kind: "value", value: writer.copy(), ageMs: 0 } as const;
  };

  // As many workers can pop in each commit. If their settlements fell behind, the receipts would time out.
  for (const total of [2000, 4000]) {
    for (let i = 0; i < 2000; i++)
      settlements.settle({ id: settlements.nextId(), keyspace: undefined, key: utf8("jobs") }, "delivered");
    expect(await idsInFlight()).toBe(total);
  }

  const [refused, failed, ...others] = sent.splice(0);
  refused!.sink.reply(0, errorResponse("UNAVAILABLE", "no leader"));
  failed!.sink.reply(0, replied("-ERR out of time"));
  for (const { sink } of others) sink.reply(0, replied("+OK"));
  expect(await idsInFlight()).toBe(refused!.count + failed!.count);
  expect(settlements.isIdle).toBe(false);
  for (const { sink } of sent) sink.reply(0, replied("+OK"));
  expect(settlements.isIdle).toBe(true);
});
