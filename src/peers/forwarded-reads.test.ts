import { expect, test } from "bun:test";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { ForwardedReads } from "./forwarded-reads.ts";

const GET = { kind: "get", key: Uint8Array.of(1), consistency: "linearizable" } as const;

test("a new read of a long value does not overtake those that wait for room", () => {
  const sent: number[] = [];
  const output = { unreadBytes: DEFAULT_SERVER_LIMITS.replyBytesMax, reply: (id: number) => sent.push(id) };
  const reads = new ForwardedReads(output, new VirtualClock(), DEFAULT_SERVER_LIMITS);
  const response = { kind: "value", value: new Uint8Array(1 << 20), ageMs: 0 } as const;
  reads.run(GET, (_, sink) => sink.reply(1, response));
  output.unreadBytes = 0;
  reads.run(GET, (_, sink) => sink.reply(2, response));
  reads.resume();
  expect(sent).toEqual([1, 2]);
});
