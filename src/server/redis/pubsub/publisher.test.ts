import { expect, test } from "bun:test";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { nodeId } from "../../../../protocol/ids.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { Publisher, type PublisherDependencies } from "./publisher.ts";

const OTHER = nodeId("n2");
const receivers = (count: number) => ({ kind: "integer", value: BigInt(count) }) as const;

/** This node has one subscriber. The test responds for the other node, which gossip reports as down. */
function setUp() {
  const sent: ReplySink[] = [];
  const logged: string[] = [];
  const log = (message: string) => void logged.push(message);
  const publisher = new Publisher({
    handler: { execute: (_request: unknown, sink: ReplySink) => sent.push(sink) },
    cluster: { self: "n1", topology: () => ({ nodes: [{ id: "n1" }, { id: OTHER, isUp: false }] }) },
    clock: { nowMs: () => 0 },
    log: { warn: log, info: log },
    deliveries: { add: (_request: unknown, sink: ReplySink) => sink.reply(0, receivers(1)) },
    lostMessages: { add() {} },
    vacancies: { needsMessage: () => true, afterRevocation: (reply: () => void) => reply() },
  } as unknown as PublisherDependencies);
  const counts: unknown[] = [];
  const publish = (channel: string): void =>
    publisher.publish({ topic: "channels", channel: utf8(channel), content: utf8("m") }, (n) =>
      counts.push(n),
    );
  /** Returns how many messages may be in flight. */
  const fill = (channel: string, count: number): number => {
    while (!publisher.isCrowded) publish(channel);
    const { length } = sent;
    for (const sink of sent.splice(0)) sink.reply(0, receivers(count));
    return length;
  };
  return { publisher, sent, logged, counts, publish, fill };
}

test("the messages in flight follow the number of receivers of their channel", () => {
  const { fill } = setUp();
  expect([fill("a", 2048), fill("b", 1), fill("a", 1), fill("a", 1)]).toEqual([2048, 2048, 64, 2048]);
});

test("a burst waits on this node, in order, instead of exceeding the limits of the connection", () => {
  const { sent, counts, publish } = setUp();
  for (let i = 0; i < 70_000; i++) publish("a");
  expect(sent.length).toBe(8192);
  for (let i = 0; i < 70_000; i++) sent[i]!.reply(0, receivers(i % 50));
  expect(counts).toEqual(Array.from({ length: 70_000 }, (_, i) => 1 + (i % 50)));
});

test("messages that a node misses are counted, and logged once", () => {
  const { publisher, sent, logged, counts, publish } = setUp();
  for (let i = 0; i < 4; i++) publish("a");
  for (const sink of sent.splice(0, 3)) sink.reply(0, errorResponse("UNAVAILABLE", "n2 is not connected"));
  expect(logged).toEqual([expect.stringContaining("are missing")]);
  sent[0]!.reply(0, receivers(5));
  expect(logged.slice(1)).toEqual([expect.stringContaining("again")]);
  expect(counts).toEqual([1, 1, 1, 6]);
  expect(publisher.missed.get(OTHER)).toBe(3);
});
