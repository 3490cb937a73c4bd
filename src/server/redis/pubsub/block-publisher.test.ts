import { expect, test } from "bun:test";
import type { PublishedMessage } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { heapGrowth } from "../../../../test/support/heap-growth.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { RoundDependencies } from "../sharing/rounds.ts";
import { BlockPublisher } from "./block-publisher.ts";
import { Publisher, type PublisherDependencies } from "./publisher.ts";

const COUNT = 100_000;

function messageOf(content: string): PublishedMessage {
  return { topic: "channels", channel: utf8("channel"), content: utf8(content) };
}

test("a step's burst of messages costs nothing for each waiting one, and keeps its order", () => {
  const sent: [RedisClients, ReplySink, number][] = [];
  const deps = {
    handler: {
      execute: (request: RedisClients, sink: ReplySink, id: number) => sent.push([request, sink, id]),
    },
    cluster: { self: "n1", topology: () => ({ nodes: [{ id: "n1" }, { id: "n2" }] }) },
    clock: { nowMs: () => 0, timer: () => ({ cancel() {} }), endOfTurn: (work: () => void) => work() },
    deliveries: {
      add: (_request: unknown, sink: ReplySink, id: number) => sink.reply(id, { kind: "integer", value: 0n }),
    },
    lostPublishers: { announceSteps() {} },
    vacancies: { needsMessage: () => true },
    waitMs: 1000,
  } as unknown as PublisherDependencies & RoundDependencies;
  const blocks = new BlockPublisher(deps, new Publisher(deps), deps.deliveries);
  const contents = Array.from({ length: COUNT + 1 }, (_, i) => `${i}`);
  const burst = contents.slice(0, COUNT).map(messageOf);
  const replies: string[] = [];
  const publish = (messages: readonly PublishedMessage[], reply: string): void =>
    blocks.publish([utf8("EVAL")], messages, utf8(reply), (bytes) => replies.push(fromUtf8(bytes)));

  expect(heapGrowth(() => publish(burst, "first")) / COUNT).toBeLessThan(100);
  publish([messageOf(`${COUNT}`)], "second");
  for (const [, sink, id] of sent) sink.reply(id, { kind: "integer", value: 1n });
  expect(sent.map(([{ content }]) => fromUtf8(content))).toEqual(contents);
  expect(replies).toEqual(["first", "second"]);
});
