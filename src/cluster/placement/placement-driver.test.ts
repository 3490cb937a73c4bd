import { describe, expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { placeShards, type RingOptions } from "../../placement/place-shards.ts";
import { joiningNodesOf, type PlanNode, reportOf } from "../../placement/plan.ts";
import {
  PlacementDriver,
  type PlacementInput,
  type PlacementInputShard,
  type VoterChange,
} from "./placement-driver.ts";

const LIMITS = { movesPerNode: 2, bytesPerNode: 1000, moves: 4, bytesPerSecond: 300, moveSeconds: 1 };
const RING: RingOptions = { virtualNodes: 20, replicas: 3 };

/** The facts in memory. A test decides when proposals are applied. */
class Facts {
  nowMs = 1_000_000;
  isLeader = true;
  ring: RingOptions = RING;
  nodes: PlanNode[];
  shards: PlacementInputShard[];
  /** The desired and the current voters of the system group. */
  voters: readonly NodeId[] = [];
  members: readonly NodeId[] = [];
  readonly proposals: VoterChange[] = [];
  /** The version of the facts. */
  changes = 0;
  /** By withdrawn move: the shard, the voter that stays, and the new voter. */
  readonly takenBack: (string | number | undefined)[][] = [];
  driver = this.#newDriver();

  constructor(nodes: number, shards = 12) {
    this.nodes = Array.from({ length: nodes }, (_, i) => nodeOf(`n${i + 1}`));
    const sets = placeShards(shards, this.nodes, RING);
    this.shards = sets.map((desiredVoters) => ({
      desiredVoters,
      desiredLearners: [],
      current: { ...NOTHING, voters: desiredVoters },
      bytes: 100,
      version: 1,
    }));
  }

  #newDriver(): PlacementDriver {
    return new PlacementDriver({
      limits: LIMITS,
      nowMs: () => this.nowMs,
      facts: () => (this.isLeader ? this.facts : undefined),
      proposeReplicas: (changes) => void this.proposals.push(...changes),
      proposeSystemVoters: (voters) => {
        this.voters = voters;
      },
      onWithdrawn: ({ shard, add, remove }) => void this.takenBack.push([shard, add, remove]),
    });
  }

  get facts(): PlacementInput {
    const systemMembers = { voters: this.members, outgoing: [] };
    const version = this.shards.reduce((sum, row) => sum + row.version, 0) + this.changes;
    return { ...this, version, systemVoters: this.voters, systemMembers };
  }

  /** Another driver takes over. */
  replaceDriver(): void {
    this.driver = this.#newDriver();
  }

  /** The proposed changes of replicas, or with `aboutLeaders` those of preferred leaders. */
  turn(seconds = 1, aboutLeaders = false): VoterChange[] {
    this.nowMs += seconds * 1000;
    this.proposals.length = 0;
    this.driver.turn();
    const isOrder = ({ shard, desiredVoters }: VoterChange) =>
      desiredVoters.toSorted().join() === this.shards[shard]!.desiredVoters.toSorted().join();
    return this.proposals.filter((proposal) => isOrder(proposal) === aboutLeaders);
  }

  /** Applies the proposals. The shards do not follow yet. */
  apply(proposals: readonly VoterChange[]): void {
    for (const { shard, version, desiredVoters } of proposals) {
      const row = this.shards[shard]!;
      if (row.version === version) this.shards[shard] = { ...row, desiredVoters, version: version + 1 };
    }
  }

  /** The leaders of the shards create the desired replicas and report them. */
  follow(): void {
    this.changes++;
    this.shards = this.shards.map((row) => ({ ...row, current: { ...NOTHING, voters: row.desiredVoters } }));
  }

  set(id: string, change: Partial<PlanNode>): void {
    this.nodes = this.nodes.map((node) => (node.id === id ? { ...node, ...change } : node));
  }

  held(id: string): number {
    return this.shards.filter(({ desiredVoters }) => desiredVoters.includes(nodeId(id))).length;
  }
}

const NOTHING = { outgoing: [], learners: [] };
const nodeOf = (id: string): PlanNode => {
  return { id: nodeId(id), host: id, zone: "", weight: 1, isLeaving: false, health: "up" };
};

describe("replicas", () => {
  test("a new node gets its share, a few replicas at a time", () => {
    const facts = new Facts(4);
    expect(facts.turn()).toEqual([]);
    facts.nodes.push(nodeOf("n5"));
    for (let turns = 0; facts.held("n5") < 7; turns++) {
      expect(turns).toBeLessThan(20);
      const proposals = facts.turn();
      facts.apply(proposals);
      expect(facts.shards.filter((row) => joiningNodesOf(row).length > 0).length).toBeLessThanOrEqual(2);
      facts.follow();
    }
    expect(facts.turn()).toEqual([]);
    expect(reportOf(facts.facts, LIMITS)).toEqual({
      underWay: [],
      toCome: [],
      estimate: { moves: 0, bytes: 0, seconds: 0 },
    });
  });

  test("a proposal counts against the limits, and is repeated if it is lost", () => {
    const facts = new Facts(4);
    facts.turn();
    facts.nodes.push(nodeOf("n5"));
    const first = facts.turn();
    expect(first).toHaveLength(LIMITS.movesPerNode);
    expect(facts.turn()).toEqual([]);
    expect(facts.turn(6).map(({ shard }) => shard)).toEqual(first.map(({ shard }) => shard));
    // Another change makes the proposal void, and the driver plans again.
    facts.shards = facts.shards.map((row) => ({ ...row, version: row.version + 1 }));
    expect(facts.turn()[0]!.version).toBe(2);
  });

  test("a withdrawn move is reported", () => {
    const facts = new Facts(4);
    facts.nodes.push(nodeOf("n5"));
    facts.turn();
    const begun = facts.turn();
    const stays = begun.map(({ shard, desiredVoters }) => {
      return [shard, facts.shards[shard]!.desiredVoters.find((id) => !desiredVoters.includes(id)), "n5"];
    });
    facts.apply(begun);
    expect(facts.takenBack).toEqual([]);
    facts.set("n5", { health: "down" });
    facts.turn();
    expect(facts.takenBack.length).toBeGreaterThan(0);
    expect(facts.takenBack).toEqual(stays);
  });

  test("another driver continues where the first one ended", () => {
    const facts = new Facts(4);
    facts.turn();
    facts.nodes.push(nodeOf("n5"));
    facts.apply(facts.turn());
    facts.replaceDriver();
    facts.turn();
    expect(facts.turn()).toEqual([]);
    const underWay = reportOf(facts.facts, LIMITS).underWay;
    expect(underWay.map(({ add, bytes }) => [add, bytes])).toEqual([1, 2].map(() => [nodeId("n5"), 100]));
    facts.follow();
    expect(facts.turn()).toHaveLength(2);
  });

  test("the moved bytes per second stay within the limit", () => {
    const facts = new Facts(3);
    facts.turn();
    facts.shards = facts.shards.map((row) => ({ ...row, bytes: 450 }));
    for (let i = 4; i <= 9; i++) facts.nodes.push(nodeOf(`n${i}`));
    let begun = 0;
    for (let second = 1; second <= 20; second++) {
      const proposals = facts.turn();
      begun += 450 * proposals.length;
      expect(begun).toBeLessThanOrEqual(300 * second + 450);
      facts.apply(proposals);
      facts.follow();
    }
    expect(begun).toBeGreaterThan(300 * 18);
  });

  test("a lost node is replaced, and gets its share again when it returns", () => {
    const facts = new Facts(5);
    facts.turn();
    facts.set("n2", { health: "down" });
    expect(facts.turn()).toEqual([]);
    facts.set("n2", { health: "lost" });
    const proposals = facts.turn();
    expect(proposals.length).toBeGreaterThan(0);
    for (const { shard, desiredVoters } of proposals) {
      expect(facts.shards[shard]!.desiredVoters).toContain(nodeId("n2"));
      expect(desiredVoters).not.toContain(nodeId("n2"));
    }
    facts.apply(proposals);
    facts.follow();
    facts.set("n2", { health: "up" });
    const back = facts.turn();
    expect(back.every(({ desiredVoters }) => desiredVoters.includes(nodeId("n2")))).toBe(true);
  });

  test("only the leader of the system group proposes", () => {
    const facts = new Facts(4);
    facts.turn();
    facts.nodes.push(nodeOf("n5"));
    facts.isLeader = false;
    expect(facts.turn()).toEqual([]);
    facts.isLeader = true;
    // The first turn of a leader has no budget: its predecessor may have used it in the same second.
    expect(facts.turn()).toEqual([]);
    expect(facts.turn()).toHaveLength(2);
  });

  test("a drain is reported with its current and planned moves", () => {
    const facts = new Facts(5);
    facts.turn();
    facts.set("n3", { isLeaving: true });
    const held = facts.held("n3");
    facts.apply(facts.turn());
    const { underWay, toCome, estimate } = reportOf(facts.facts, LIMITS);
    expect(underWay.length).toBeGreaterThan(0);
    expect(underWay.length + toCome.length).toBeWithin(held, held + 3);
    const moves = underWay.length + toCome.length;
    expect(estimate).toMatchObject({ moves, bytes: 100 * moves });
  });
});

describe("at rest", () => {
  test("the driver does not plan again until the facts or the nodes change", () => {
    const facts = new Facts(4);
    facts.voters = facts.members = ["n1", "n2", "n3"].map(nodeId);
    let looks = 0;
    facts.ring = {
      virtualNodes: 20,
      get replicas() {
        looks++;
        return 3;
      },
    };
    facts.turn();
    expect(looks).toBeGreaterThan(0);
    const before = looks;
    for (let i = 0; i < 5; i++) facts.turn();
    expect(looks).toBe(before);
    facts.set("n2", { health: "down" });
    facts.turn();
    expect(looks).toBeGreaterThan(before);
    const then = looks;
    facts.driver.reconsider();
    facts.turn();
    expect(looks).toBeGreaterThan(then);
    const last = looks;
    facts.follow();
    facts.turn();
    expect(looks).toBeGreaterThan(last);
  });
});

describe("leaders", () => {
  const led = (facts: Facts, id: string) =>
    facts.shards.filter(({ desiredVoters }) => desiredVoters[0] === id).length;

  test("a leaving node gives up its leaderships at once", () => {
    const facts = new Facts(6);
    facts.turn();
    facts.set("n3", { isLeaving: true });
    expect(led(facts, "n3")).toBe(2);
    const moves = facts.turn();
    const orders = facts.proposals.filter(({ desiredVoters }) => desiredVoters.includes(nodeId("n3")));
    expect(new Set(facts.proposals.map(({ shard }) => shard)).size).toBe(facts.proposals.length);
    facts.apply([...moves, ...orders]);
    expect(led(facts, "n3")).toBe(0);
  });

  test("are balanced once the replicas are where they belong, and then stay", () => {
    const facts = new Facts(4);
    expect(facts.turn(1, true)).toEqual([]);
    const lopsided = facts.shards.map((row) => ({ ...row, desiredVoters: row.desiredVoters.toSorted() }));
    facts.shards = lopsided;
    const count = (id: string) => led(facts, id);
    expect(Math.max(...["n1", "n2", "n3", "n4"].map(count))).toBeGreaterThan(3);
    facts.nodes.push(nodeOf("n5"));
    expect(facts.turn(1, true)).toEqual([]);
    facts.nodes.pop();
    facts.shards = lopsided.map((row) => ({ ...row, version: 7 }));
    facts.apply(facts.turn(1, true));
    expect(["n1", "n2", "n3", "n4"].map(count)).toEqual([3, 3, 3, 3]);
    expect(facts.turn(1, true)).toEqual([]);
  });

  test("are changed a few at a time", () => {
    const facts = new Facts(3, 90);
    facts.turn();
    facts.shards = facts.shards.map((row) => ({ ...row, desiredVoters: row.desiredVoters.toSorted() }));
    expect(facts.turn(1, true)).toHaveLength(16);
  });
});

describe("the system group's votes", () => {
  const ids = (...names: string[]) => names.map(nodeId);

  function voting(nodes: number, ...voters: string[]): Facts {
    const facts = new Facts(nodes);
    facts.voters = ids(...voters);
    facts.members = facts.voters;
    return facts;
  }

  test("follow the nodes, one change after the other", () => {
    const facts = voting(5, "n1", "n2", "n3");
    facts.turn();
    expect(facts.voters).toEqual(ids("n1", "n2", "n3", "n4", "n5"));
    facts.set("n1", { isLeaving: true });
    facts.turn();
    expect(facts.voters).toHaveLength(5);
    facts.members = facts.voters;
    facts.turn();
    expect(facts.voters).toHaveLength(3);
    expect(facts.voters).not.toContain(nodeId("n1"));
  });

  test("are changed again if a new voter is down", () => {
    const facts = voting(4, "n1", "n2", "n3");
    facts.set("n2", { isLeaving: true });
    facts.turn();
    expect(facts.voters).toEqual(ids("n1", "n3", "n4"));
    facts.set("n4", { health: "down" });
    facts.nodes.push(nodeOf("n5"));
    facts.turn();
    expect(facts.voters).toEqual(ids("n1", "n3", "n5"));
    facts.set("n5", { isLeaving: true });
    facts.turn();
    expect(facts.voters).toEqual(ids("n1", "n2", "n3"));
  });

  test("are given to another node if the last voter is down", () => {
    const facts = voting(4, "n1", "n2", "n3");
    for (const id of ["n2", "n3"]) facts.set(id, { isLeaving: true });
    facts.turn();
    expect(facts.voters).toEqual(ids("n1"));
    facts.turn();
    expect(facts.voters).toEqual(ids("n1"));
    // The change never happened, and n1 alone is no majority.
    facts.set("n1", { health: "down" });
    facts.set("n2", { isLeaving: false });
    facts.turn();
    expect(facts.voters).not.toEqual(ids("n1"));
    expect(facts.voters).toContain(nodeId("n2"));
  });
});
