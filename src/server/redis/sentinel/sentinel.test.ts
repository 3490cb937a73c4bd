import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import { workMeter } from "../../../../test/support/work-meters.ts";
import { Subscriptions } from "../pubsub/subscriptions.ts";
import { Sentinel } from "./sentinel.ts";

const id = nodeId("n1");
const TOPOLOGY: Topology = {
  version: 1,
  view: 1,
  clusterId: "1",
  nodes: [{ id, address: "host:1", labels: {}, standing: "member", isUp: true }],
  shards: [{ leader: id, term: 1, replicas: [id], copies: [] }],
};

test.each([
  ["until the node knows a master", 100, TOPOLOGY, "n1"],
  ["only for a few seconds", 3_000, undefined, "none"],
])("after a start, a question waits %s", (_case, laterMs, laterTopology, master) => {
  let nowMs = 0;
  let topology: Topology | undefined;
  const sentinel = new Sentinel(
    {
      clock: { nowMs: () => nowMs },
      cluster: { topology: () => topology },
      subscriptions: new Subscriptions(workMeter(), () => {}),
    },
    { names: [], isUp: () => true, isSilent: () => false },
  );
  const answers: string[] = [];
  const ask = (): void =>
    sentinel.ask("jobs", "10.0.0.1:50000", (view) => answers.push(view.master?.id ?? "none"));
  ask();
  sentinel.sweep();
  expect(answers).toEqual([]);
  nowMs = laterMs;
  topology = laterTopology;
  sentinel.sweep();
  ask();
  expect(answers).toEqual([master, master]);
});
