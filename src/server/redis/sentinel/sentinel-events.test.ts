import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import { workMeter } from "../../../../test/support/work-meters.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { Subscriptions, type Topic } from "../pubsub/subscriptions.ts";
import { SentinelEvents } from "./sentinel-events.ts";

const members = [1, 2, 3].map((n) => ({
  id: nodeId(`n${n}`),
  address: `host:${n}`,
  labels: {},
  standing: "member" as const,
  isUp: true,
}));

function start() {
  let nowMs = 0;
  const subscriptions = new Subscriptions(workMeter(), () => {});
  const events = new SentinelEvents({ nowMs: () => nowMs }, subscriptions, ["jobs"]);
  const observe = (atMs: number, master: number | undefined, up = [1, 2, 3]): void => {
    nowMs = atMs;
    const available = up.map((n) => members[n - 1]!);
    const view = { isElecting: master === undefined, available, replicas: [], members, epoch: 1 };
    events.observe({ ...view, master: members[(master ?? 0) - 1] });
  };
  const subscribe = (topic: Topic, name: string): string[] => {
    const received: string[] = [];
    const push = (message: Uint8Array) => {
      const lines = fromUtf8(message).split("\r\n");
      received.push(`${lines.at(-4)} ${lines.at(-2)}`);
    };
    subscriptions.add(topic, utf8(name), {
      identity: { user: undefined, client: "10.0.0.1:50000" },
      protocolVersion: 2,
      push,
      quit() {},
      connection: { disconnect() {} },
    });
    return received;
  };
  observe(0, 1);
  return { events, observe, subscribe };
}

test("a failover causes Sentinel's events", () => {
  const { observe, subscribe } = start();
  const received = subscribe("patterns", "*");
  observe(100, undefined, [2, 3]);
  observe(200, 2, [2, 3]);
  observe(1_200, 2, [2, 3]);
  observe(5_000, 2);
  expect(received).toEqual([
    "+sdown master jobs host 1",
    "+slave slave host:1 host 1 @ jobs host 2",
    "+slave slave host:3 host 3 @ jobs host 2",
    "+switch-master jobs host 1 host 2",
    "-sdown slave host:1 host 1 @ jobs host 2",
  ]);
});

test("+switch-master waits for a lasting master, and skips clients that have reconnected", () => {
  const { events, observe, subscribe } = start();
  events.addName("asked");
  events.addName("two words");
  const early = subscribe("channels", "+switch-master");
  observe(100, 2);
  const late = subscribe("channels", "+switch-master");
  observe(1_000, undefined);
  observe(1_500, 2);
  expect(early).toEqual([]);
  observe(2_000, 2);
  expect(early).toEqual(["+switch-master jobs host 1 host 2", "+switch-master asked host 1 host 2"]);
  expect(late).toEqual([]);
});

test("a burst of questions does not visit each waiting subscriber for each question", () => {
  const subscriptions = new Subscriptions(workMeter(), () => {});
  const events = new SentinelEvents({ nowMs: () => 0 }, subscriptions, ["jobs"]);
  let visits = 0;
  subscriptions.add("channels", utf8("+switch-master"), {
    get identity() {
      visits++;
      return { user: undefined, client: "10.0.0.1:50000" };
    },
    protocolVersion: 2,
    push() {},
    quit() {},
    connection: { disconnect() {} },
  });
  const view = { master: undefined, isElecting: false, available: members, replicas: [], members, epoch: 1 };
  const moved = { ...view, masters: [members[1]!], doubted: new Set([members[1]!.id]) };
  events.observe({ ...view, masters: [members[0]!] });
  events.observe(moved);
  expect(visits).toBeGreaterThan(0);
  visits = 0;
  for (let i = 0; i < 100; i++) events.observe(moved);
  expect(visits).toBe(0);
});
