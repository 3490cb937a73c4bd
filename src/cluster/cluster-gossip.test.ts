import { expect, test } from "bun:test";
import { nodeId, shardId, term } from "../../protocol/ids.ts";
import { ANY_LOAD } from "../../test/support/gossip/simulated-gossip.ts";
import { MemoryLog } from "../../test/support/server/memory-log.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { assertGossipOptions, DEFAULT_GOSSIP } from "../gossip/options.ts";
import { seededRandom } from "../lib/prng.ts";
import { DEFAULT_TIMING_OPTIONS, DEFAULT_TIMINGS, timingsOf } from "../settings/timings.ts";
import { ClusterGossip, gossipOptions } from "./cluster-gossip.ts";

test("a longer election timeout slows down the failure detection, and a shorter one does not speed it up", () => {
  expect(gossipOptions(DEFAULT_TIMINGS)).toEqual(DEFAULT_GOSSIP);
  const quick = { ...DEFAULT_TIMING_OPTIONS, tickMs: 10, heartbeatMs: 20, electionTimeoutMs: 100 };
  expect(gossipOptions(timingsOf(quick))).toEqual(DEFAULT_GOSSIP);
  for (const factor of [2, 3, 10]) {
    const slow = gossipOptions(
      timingsOf({
        ...DEFAULT_TIMING_OPTIONS,
        electionTimeoutMs: 1_000 * factor,
        requestTimeoutMs: 5_000 * factor,
        idleMs: 2_000 * factor,
      }),
    );
    assertGossipOptions(slow);
    expect(slow.probeMs).toBe(DEFAULT_GOSSIP.probeMs * factor);
    expect(slow.suspicionMs).toBe(DEFAULT_GOSSIP.suspicionMs * factor);
  }
});

/** Two nodes that receive each other's messages at once while both run. */
class Pair {
  readonly clock = new VirtualClock();
  readonly log = new MemoryLog();
  readonly fatal: Error[] = [];
  isCut = false;
  /** How often the nodes have listed the shards that they lead. */
  readonly listings = { all: 0, active: 0 };
  readonly ids = [nodeId("n1"), nodeId("n2")] as const;
  readonly nodes: readonly ClusterGossip[];

  constructor() {
    this.nodes = this.ids.map(
      (self, i) =>
        new ClusterGossip({
          env: { clock: this.clock, random: seededRandom(i), log: this.log },
          self,
          options: DEFAULT_GOSSIP,
          network: {
            gossip: (message) => {
              if (!this.isCut) this.nodes[this.ids.indexOf(message.to as never)]!.received(message);
            },
          },
          load: () => ANY_LOAD,
          led: (note, includesIdle) => {
            this.listings[includesIdle ? "all" : "active"]++;
            note(shardId(i), term(3 + i));
          },
          onFatal: (error) => void this.fatal.push(error),
        }),
    );
    for (const node of this.nodes) {
      node.membersChanged(this.ids);
      node.start();
    }
  }
}

test("gossip visits idle groups twice a second, and other groups with every tick", () => {
  const { clock, listings, nodes } = new Pair();
  clock.advance(10_000);
  expect(listings).toEqual({ all: nodes.length * 20, active: nodes.length * 180 });
});

test("gossip spreads loads and leaders, and detects nodes that are silent or stop", () => {
  const { clock, log, nodes, ids, fatal } = new Pair();
  clock.advance(1_000);
  const { view } = nodes[0]!;
  expect(view.stateOf(ids[1])).toBe("alive");
  expect(view.loadOf(ids[1])).toEqual(ANY_LOAD);
  expect(view.leaderHintOf(shardId(1))).toEqual({ shard: shardId(1), term: term(4), leader: ids[1] });
  expect(log.lines).toEqual([]);
  nodes[1]!.stop();
  expect(view.stateOf(ids[1])).toBe("left");
  expect(log.lines.join()).toContain("a node was stopped");
  expect(fatal).toEqual([]);
});

test("the log says when a node is down, and when it is up again", () => {
  const pair = new Pair();
  pair.clock.advance(1_000);
  pair.isCut = true;
  pair.clock.advance(3_000);
  const { view } = pair.nodes[0]!;
  expect(view.stateOf(pair.ids[1])).toBe("dead");
  expect(pair.clock.nowMs() - view.deadSinceMs(pair.ids[1])!).toBeLessThan(2_000);
  pair.isCut = false;
  // A new connection triggers a probe sooner than the next ping of a dead node.
  for (const node of pair.nodes) node.connectionChanged(pair.ids[0]);
  pair.clock.advance(1_500);
  expect(view.stateOf(pair.ids[1])).toBe("alive");
  expect(pair.log.lines.join("\n")).toMatch(/a node is down[\s\S]*a node is up again/);
});
