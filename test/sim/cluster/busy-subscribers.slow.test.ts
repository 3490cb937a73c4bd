/** More messages than the leader can deliver within an election timeout. */
import { describe, expect, test } from "bun:test";
import { encodeCommand } from "../clients/redis-connection.ts";
import { parseReply } from "../clients/redis-replies.ts";
import { SimulatedProcess } from "../world/process.ts";
import { keyIn, multi, type SeveralGroups, type Words } from "../world/several-groups.ts";
import { ask, LAYOUTS, startBusy } from "./busy-cluster.ts";

const SUBSCRIBERS = 250;
const PUBLISHERS = 10;
/** Each publisher pipelines this many rounds of ten messages. */
const ROUNDS = 30;
const [KEY, OTHER_KEY] = [keyIn(0, "key"), keyIn(1, "key")];
const SCRIPT = "return redis.call('publish', 'news', ARGV[1])";

const publish = (messages: Words): Words[] => messages.map((message) => ["PUBLISH", "news", message]);
const WAYS: [string, groups: number, (messages: Words) => Words[]][] = [
  ["PUBLISH", 1, publish],
  ["scripts", 1, (messages) => messages.map((message) => ["EVAL", SCRIPT, "1", KEY, message])],
  ["MULTI", 1, (messages) => multi(["SET", KEY, "v"], ...publish(messages))],
  ["MULTI across groups", 4, (messages) => multi(["MSET", KEY, "v", OTHER_KEY, "v"], ...publish(messages))],
];

/** Subscribes on `n1`, and collects what arrives. Parsing each copy would take most of the test's time. */
function subscribe({ network, clock }: SeveralGroups, host: string, channel: string): { text: string } {
  const subscriber = { text: "" };
  network
    .attach(host, new SimulatedProcess(clock, (error) => expect.unreachable(error as Error)))
    .connect("n1", 7001, {
      opened: (connection) =>
        connection.send(new Uint8Array(Buffer.from(encodeCommand(["SUBSCRIBE", channel])))),
      received: (_connection, bytes) => {
        subscriber.text += Buffer.from(bytes).toString("latin1");
      },
      closed() {},
    });
  return subscriber;
}

function messagesIn(text: string): string[] {
  const messages: string[] = [];
  for (let next = parseReply(text); next !== undefined; next = parseReply(text, next.end))
    messages.push((next.reply as string[])[2]!);
  // The confirmation and one message precede the flood.
  return messages.slice(2);
}

describe.each(LAYOUTS)("%s", (where, layout) => {
  test.each(WAYS)("a flood from %s loses no message", async (name, groups, commandsOf) => {
    const busy = await startBusy(`${name} ${where}`, { ...layout, groups });
    const { cluster } = busy;
    const subscribers = Array.from({ length: SUBSCRIBERS }, (_, i) => subscribe(cluster, `s${i}`, "news"));
    subscribe(cluster, "quiet", "quiet");
    await cluster.wait(1000);
    // A node limits its messages in flight by the number of receivers that the channel had last.
    await cluster.ask(busy.entry, ["PUBLISH", "news", "first"]);
    const stopLight = await busy.startNeighbours([["PUBLISH", "quiet", "hello"]]);
    const stopOthers = await busy.startNeighbours([
      ["GET", keyIn(0, "string")],
      ["SET", keyIn(0, "lock"), "mine"],
    ]);

    const sent = Array.from({ length: PUBLISHERS }, (_, i) =>
      Array.from({ length: ROUNDS }, (_, j) => [..."0123456789"].map((k) => `${i}:${j}${k}`)),
    );
    const publishers = await busy.connect(PUBLISHERS);
    const got = await busy.finish(
      Promise.all(publishers.map((each, i) => ask(each, sent[i]!.flatMap(commandsOf)))),
    );
    await cluster.wait(3000);
    busy.expectNoElection();
    expect(new Set(got.flat(2).filter((reply) => reply !== "OK" && reply !== "QUEUED"))).toEqual(
      new Set([`${SUBSCRIBERS}`]),
    );
    expect(new Set(subscribers.map(({ text }) => text)).size).toBe(1);
    const received = Object.groupBy(messagesIn(subscribers[0]!.text), (message) => message.split(":")[0]!);
    expect(Object.values(received)).toEqual(sent.map((each) => each.flat()));
    // Each pipeline of scripts takes about 60 ms, and the deliveries get as much. A command needs a few
    // turns.
    await stopOthers(name === "scripts" ? 500 : 300);
    // The deliveries that may be in flight take half a second at this cost factor, and the flood three
    // seconds.
    await stopLight(1000);
  });
});
