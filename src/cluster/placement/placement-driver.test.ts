import { describe, expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { placeGroups, type RingOptions } from "../../placement/place-groups.ts";
import { joiningNodesOf, type PlanNode, reportOf } from "../../placement/plan.ts";
import {
  PlacementDriver,
  type PlacementInput,
  type PlacementInputGroup,
  type VoterChange,
} from "./placement-driver.ts";

const LIMITS = { movesPerNode: 2, bytesPerNode: 1000, moves: 4, bytesPerSecond: 300, moveSeconds: 1 };
const RING: RingOptions = { virtualNodes: 20, replicas: 3 };

/** The metadata in memory. A test decides when proposals are applied. */
class Metadata {
  nowMs = 1_000_000;
  isLeader = true;
  isSplitting = false;
  ring: RingOptions = RING;
  nodes: PlanNode[];
  groups: PlacementInputGroup[];
  /** The desired and the current voters of the system group. */
  voters: readonly NodeId[] = [];
  members: readonly NodeId[] = [];
  readonly proposals: VoterChange[] = [];
  /** The version of the metadata. */
  changes = 0;
  /** By withdrawn move: the group, the voter that stays, and the new voter. */
  readonly takenBack: (string | number | undefined)[][] = [];
  driver = this.#newDriver();

  constructor(nodes: number, groups = 12) {
    this.nodes = Array.from({ length: nodes }, (_, i) => nodeOf(`n${i + 1}`));
    const sets = placeGroups(groups, this.nodes, RING);
    this.groups = sets.map((desiredVoters) => ({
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
      metadata: () => (this.isLeader ? this.metadata : undefined),
      proposeReplicas: (changes) => void this.proposals.push(...changes),
      proposeSystemVoters: (voters) => {
        this.voters = voters;
      },
      onWithdrawn: ({ groupIndex, add, remove }) => void this.takenBack.push([groupIndex, add, remove]),
    });
  }

  get metadata(): PlacementInput {
    const systemMembers = { voters: this.members, outgoing: [] };
    const version = this.groups.reduce((sum, row) => sum + row.version, 0) + this.changes;
    return { ...this, version, systemVoters: this.voters, systemMembers };
  }

  /** Another driver takes over. */
  replaceDriver(): void {
    this.driver = this.#newDriver();
  }

  /** The proposed changes of replicas, or with `aboutLeaders` those of preferred leaders. */
  tick(seconds = 1, aboutLeaders = false): VoterChange[] {
    this.nowMs += seconds * 1000;
    this.proposals.length = 0;
    this.driver.tick();
    const isOrder = ({ groupIndex, desiredVoters }: VoterChange) =>
      desiredVoters.toSorted().join() === this.groups[groupIndex]!.desiredVoters.toSorted().join();
    return this.proposals.filter((proposal) => isOrder(proposal) === aboutLeaders);
  }

  /** Applies the proposals. The groups do not follow yet. */
  apply(proposals: readonly VoterChange[]): void {
    for (const { groupIndex, version, desiredVoters } of proposals) {
      const row = this.groups[groupIndex]!;
      if (row.version === version) this.groups[groupIndex] = { ...row, desiredVoters, version: version + 1 };
    }
  }

  /** The leaders of the groups create the desired replicas and report them. */
  follow(): void {
    this.changes++;
    this.groups = this.groups.map((row) => ({ ...row, current: { ...NOTHING, voters: row.desiredVoters } }));
  }

  set(id: string, change: Partial<PlanNode>): void {
    this.nodes = this.nodes.map((node) => (node.id === id ? { ...node, ...change } : node));
  }

  held(id: string): number {
    return this.groups.filter(({ desiredVoters }) => desiredVoters.includes(nodeId(id))).length;
  }
}

const NOTHING = { outgoing: [], learners: [] };
const nodeOf = (id: string): PlanNode => {
  return { id: nodeId(id), host: id, zone: "", weight: 1, isLeaving: false, health: "up" };
};

describe("replicas", () => {
  test("moves for balance wait for splits, but a drain does not", () => {
    const metadata = new Metadata(3);
    metadata.tick();
    metadata.isSplitting = true;
    metadata.nodes.push(nodeOf("n4"));
    expect(metadata.tick()).toEqual([]);
    metadata.set("n1", { isLeaving: true });
    expect(metadata.tick()).not.toEqual([]);
  });

  test("moves for balance stop waiting for splits that make no progress", () => {
    const metadata = new Metadata(3);
    metadata.tick();
    metadata.isSplitting = true;
    metadata.nodes.push(nodeOf("n4"));
    expect(metadata.tick(600)).toEqual([]);
    expect(metadata.tick(29)).toEqual([]);
    expect(metadata.tick(1)).not.toEqual([]);
  });

  test("the abandoned copy of a huge group does not delay the next one", () => {
    const metadata = new Metadata(3, 1);
    metadata.groups[0] = { ...metadata.groups[0]!, bytes: 1e9 };
    metadata.tick();
    metadata.nodes.push(nodeOf("n4"));
    metadata.set("n1", { isLeaving: true });
    metadata.apply(metadata.tick());
    metadata.set("n4", { health: "down" });
    metadata.nodes.push(nodeOf("n5"));
    metadata.apply(metadata.tick());
    metadata.apply(metadata.tick());
    expect(metadata.held("n5")).toBe(1);
  });

  test("a new node gets its share, a few replicas at a time", () => {
    const metadata = new Metadata(4);
    expect(metadata.tick()).toEqual([]);
    metadata.nodes.push(nodeOf("n5"));
    for (let turns = 0; metadata.held("n5") < 7; turns++) {
      expect(turns).toBeLessThan(20);
      const proposals = metadata.tick();
      metadata.apply(proposals);
      expect(metadata.groups.filter((row) => joiningNodesOf(row).length > 0).length).toBeLessThanOrEqual(2);
      metadata.follow();
    }
    expect(metadata.tick()).toEqual([]);
    expect(reportOf(metadata.metadata, LIMITS)).toEqual({
      underWay: [],
      toCome: [],
      estimate: { moves: 0, bytes: 0, seconds: 0 },
    });
  });

  test("a proposal counts against the limits, and is repeated if it is lost", () => {
    const metadata = new Metadata(4);
    metadata.tick();
    metadata.nodes.push(nodeOf("n5"));
    const first = metadata.tick();
    expect(first).toHaveLength(LIMITS.movesPerNode);
    expect(metadata.tick()).toEqual([]);
    expect(metadata.tick(6).map(({ groupIndex }) => groupIndex)).toEqual(
      first.map(({ groupIndex }) => groupIndex),
    );
    // Another change makes the proposal void, and the driver plans again.
    metadata.groups = metadata.groups.map((row) => ({ ...row, version: row.version + 1 }));
    expect(metadata.tick()[0]!.version).toBe(2);
  });

  test("a withdrawn move is reported", () => {
    const metadata = new Metadata(4);
    metadata.nodes.push(nodeOf("n5"));
    metadata.tick();
    const begun = metadata.tick();
    const stays = begun.map(({ groupIndex, desiredVoters }) => {
      return [
        groupIndex,
        metadata.groups[groupIndex]!.desiredVoters.find((id) => !desiredVoters.includes(id)),
        "n5",
      ];
    });
    metadata.apply(begun);
    expect(metadata.takenBack).toEqual([]);
    metadata.set("n5", { health: "down" });
    metadata.tick();
    expect(metadata.takenBack.length).toBeGreaterThan(0);
    expect(metadata.takenBack).toEqual(stays);
  });

  test("another driver continues where the first one ended", () => {
    const metadata = new Metadata(4);
    metadata.tick();
    metadata.nodes.push(nodeOf("n5"));
    metadata.apply(metadata.tick());
    metadata.replaceDriver();
    metadata.tick();
    expect(metadata.tick()).toEqual([]);
    const underWay = reportOf(metadata.metadata, LIMITS).underWay;
    expect(underWay.map(({ add, bytes }) => [add, bytes])).toEqual([1, 2].map(() => [nodeId("n5"), 100]));
    metadata.follow();
    expect(metadata.tick()).toHaveLength(2);
  });

  test("the moved bytes per second stay within the limit", () => {
    const metadata = new Metadata(3);
    metadata.tick();
    metadata.groups = metadata.groups.map((row) => ({ ...row, bytes: 450 }));
    for (let i = 4; i <= 9; i++) metadata.nodes.push(nodeOf(`n${i}`));
    let begun = 0;
    for (let second = 1; second <= 20; second++) {
      const proposals = metadata.tick();
      begun += 450 * proposals.length;
      expect(begun).toBeLessThanOrEqual(300 * second + 450);
      metadata.apply(proposals);
      metadata.follow();
    }
    expect(begun).toBeGreaterThan(300 * 18);
  });

  test("a lost node is replaced, and gets its share again when it returns", () => {
    const metadata = new Metadata(5);
    metadata.tick();
    metadata.set("n2", { health: "down" });
    expect(metadata.tick()).toEqual([]);
    metadata.set("n2", { health: "lost" });
    const proposals = metadata.tick();
    expect(proposals.length).toBeGreaterThan(0);
    for (const { groupIndex, desiredVoters } of proposals) {
      expect(metadata.groups[groupIndex]!.desiredVoters).toContain(nodeId("n2"));
      expect(desiredVoters).not.toContain(nodeId("n2"));
    }
    metadata.apply(proposals);
    metadata.follow();
    metadata.set("n2", { health: "up" });
    const back = metadata.tick();
    expect(back.every(({ desiredVoters }) => desiredVoters.includes(nodeId("n2")))).toBe(true);
  });

  test("only the leader of the system group proposes", () => {
    const metadata = new Metadata(4);
    metadata.tick();
    metadata.nodes.push(nodeOf("n5"));
    metadata.isLeader = false;
    expect(metadata.tick()).toEqual([]);
    metadata.isLeader = true;
    // The first turn of a leader has no budget: its predecessor may have used it in the same second.
    expect(metadata.tick()).toEqual([]);
    expect(metadata.tick()).toHaveLength(2);
  });

  test("a drain is reported with its current and planned moves", () => {
    const metadata = new Metadata(5);
    metadata.tick();
    metadata.set("n3", { isLeaving: true });
    const held = metadata.held("n3");
    metadata.apply(metadata.tick());
    const { underWay, toCome, estimate } = reportOf(metadata.metadata, LIMITS);
    expect(underWay.length).toBeGreaterThan(0);
    expect(underWay.length + toCome.length).toBeWithin(held, held + 3);
    const moves = underWay.length + toCome.length;
    expect(estimate).toMatchObject({ moves, bytes: 100 * moves });
  });
});

describe("at rest", () => {
  test("the driver does not plan again until the metadata or the nodes change", () => {
    const metadata = new Metadata(4);
    metadata.voters = metadata.members = ["n1", "n2", "n3"].map(nodeId);
    let looks = 0;
    metadata.ring = {
      virtualNodes: 20,
      get replicas() {
        looks++;
        return 3;
      },
    };
    metadata.tick();
    expect(looks).toBeGreaterThan(0);
    const before = looks;
    for (let i = 0; i < 5; i++) metadata.tick();
    expect(looks).toBe(before);
    metadata.set("n2", { health: "down" });
    metadata.tick();
    expect(looks).toBeGreaterThan(before);
    const then = looks;
    metadata.driver.reconsider();
    metadata.tick();
    expect(looks).toBeGreaterThan(then);
    const last = looks;
    metadata.follow();
    metadata.tick();
    expect(looks).toBeGreaterThan(last);
  });
});

describe("leaders", () => {
  const led = (metadata: Metadata, id: string) =>
    metadata.groups.filter(({ desiredVoters }) => desiredVoters[0] === id).length;

  test("a leaving node gives up its leaderships at once", () => {
    const metadata = new Metadata(6);
    metadata.tick();
    metadata.set("n3", { isLeaving: true });
    expect(led(metadata, "n3")).toBe(2);
    const moves = metadata.tick();
    const orders = metadata.proposals.filter(({ desiredVoters }) => desiredVoters.includes(nodeId("n3")));
    expect(new Set(metadata.proposals.map(({ groupIndex }) => groupIndex)).size).toBe(
      metadata.proposals.length,
    );
    metadata.apply([...moves, ...orders]);
    expect(led(metadata, "n3")).toBe(0);
  });

  test("are balanced once the replicas are where they belong, and then stay", () => {
    const metadata = new Metadata(4);
    expect(metadata.tick(1, true)).toEqual([]);
    const lopsided = metadata.groups.map((row) => ({ ...row, desiredVoters: row.desiredVoters.toSorted() }));
    metadata.groups = lopsided;
    const count = (id: string) => led(metadata, id);
    expect(Math.max(...["n1", "n2", "n3", "n4"].map(count))).toBeGreaterThan(3);
    metadata.nodes.push(nodeOf("n5"));
    expect(metadata.tick(1, true)).toEqual([]);
    metadata.nodes.pop();
    metadata.groups = lopsided.map((row) => ({ ...row, version: 7 }));
    metadata.apply(metadata.tick(1, true));
    expect(["n1", "n2", "n3", "n4"].map(count)).toEqual([3, 3, 3, 3]);
    expect(metadata.tick(1, true)).toEqual([]);
  });

  test("are changed a few at a time", () => {
    const metadata = new Metadata(3, 90);
    metadata.tick();
    metadata.groups = metadata.groups.map((row) => ({ ...row, desiredVoters: row.desiredVoters.toSorted() }));
    expect(metadata.tick(1, true)).toHaveLength(16);
  });
});

describe("the system group's votes", () => {
  const ids = (...names: string[]) => names.map(nodeId);

  function voting(nodes: number, ...voters: string[]): Metadata {
    const metadata = new Metadata(nodes);
    metadata.voters = ids(...voters);
    metadata.members = metadata.voters;
    return metadata;
  }

  test("follow the nodes, one change after the other", () => {
    const metadata = voting(5, "n1", "n2", "n3");
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1", "n2", "n3", "n4", "n5"));
    metadata.set("n1", { isLeaving: true });
    metadata.tick();
    expect(metadata.voters).toHaveLength(5);
    metadata.members = metadata.voters;
    metadata.tick();
    expect(metadata.voters).toHaveLength(3);
    expect(metadata.voters).not.toContain(nodeId("n1"));
  });

  test("are changed again if a new voter is down", () => {
    const metadata = voting(4, "n1", "n2", "n3");
    metadata.set("n2", { isLeaving: true });
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1", "n3", "n4"));
    metadata.set("n4", { health: "down" });
    metadata.nodes.push(nodeOf("n5"));
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1", "n3", "n5"));
    metadata.set("n5", { isLeaving: true });
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1", "n2", "n3"));
  });

  test("are given to another node if the last voter is down", () => {
    const metadata = voting(4, "n1", "n2", "n3");
    for (const id of ["n2", "n3"]) metadata.set(id, { isLeaving: true });
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1"));
    metadata.tick();
    expect(metadata.voters).toEqual(ids("n1"));
    // The change never happened, and n1 alone is no majority.
    metadata.set("n1", { health: "down" });
    metadata.set("n2", { isLeaving: false });
    metadata.tick();
    expect(metadata.voters).not.toEqual(ids("n1"));
    expect(metadata.voters).toContain(nodeId("n2"));
  });
});

test("a new number of replicas replaces the moves that were planned for the former one", () => {
  const metadata = new Metadata(5);
  metadata.ring = { ...RING, replicas: 5 };
  metadata.tick();
  metadata.apply(metadata.tick());
  metadata.follow();
  metadata.ring = RING;
  for (let tick = 0; tick < 3; tick++) {
    const proposals = metadata.tick(10);
    expect(proposals.filter(({ desiredVoters }) => desiredVoters.length === 5)).toEqual([]);
    metadata.apply(proposals);
    metadata.follow();
  }
});
