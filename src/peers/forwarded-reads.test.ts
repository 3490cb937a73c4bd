import { expect, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { BUNDLE_RESULT } from "../../protocol/client/bundles.ts";
import { coordinated } from "../../protocol/client/coordinated.ts";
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

test("a bundle of reads waits for room, although its value is not the result of a pipeline", () => {
  const sent: number[] = [];
  const output = { unreadBytes: DEFAULT_SERVER_LIMITS.replyBytesMax, reply: (id: number) => sent.push(id) };
  const reads = new ForwardedReads(output, new VirtualClock(), DEFAULT_SERVER_LIMITS);
  const writer = new ByteWriter();
  BUNDLE_RESULT.encode(writer, { kind: "executed", results: [new Uint8Array(1 << 20)] });
  const bundle = coordinated({
    ...GET,
    kind: "query",
    commands: new Uint8Array(0),
    protocolVersion: 2,
  } as const);
  reads.run(bundle, (_, sink) => sink.reply(1, { kind: "value", value: writer.view(), ageMs: 0 }));
  expect(sent).toEqual([]);
  output.unreadBytes = 0;
  reads.resume();
  expect(sent).toEqual([1]);
});
