import { expect, test } from "bun:test";
import { groupId, logIndex, type NodeId, nodeId, term } from "../../../protocol/ids.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { Confirmation } from "./confirmation.ts";
import { TermProbes } from "./term-probes.ts";

const nodes = (names: string): NodeId[] => names.split(" ").filter(Boolean).map(nodeId);
const members = (voters: string, outgoing = "", index = 1) => ({
  index: logIndex(index),
  configuration: { voters: nodes(voters), outgoing: nodes(outgoing), learners: [] },
});

/** The node n1, which leads its groups in term 3. The distance of a peer grows with its number. */
class Leader {
  readonly clock = new VirtualClock();
  /** The probes that have left, as `n2 #1 1,2`: the receiver, the id and the groups. */
  readonly sent: string[] = [];
  readonly disconnected = new Set<string>();
  roundTripMs = 0;
  readonly probes = new TermProbes({
    self: nodeId("n1"),
    clock: this.clock,
    network: {
      probe: (node, id, groups) =>
        !this.disconnected.has(node) && this.sent.push(`${node} #${id} ${groups}`) > 0,
      roundTripMs: (node) => this.roundTripMs + Number(node.slice(1)) / 100,
    },
    hasTurn: () => false,
  });

  group(voters: string, id = 1) {
    const core = {
      role: "leader" as "leader" | "follower",
      term: term(3),
      commitIndex: logIndex(5),
      membership: members(voters),
      isSuspended: false,
      quiescent: false,
      hasFreshLease: () => false,
    };
    const parts = {
      core,
      state: { index: logIndex(5), hasData: true },
      splits: { mustRepeat: false },
      age: { noticeSuspension: () => {} },
      termOf: () => term(3),
    };
    const { clock, probes } = this;
    const confirmation = new Confirmation({ self: nodeId("n1"), group: groupId(id), clock, probes }, parts);
    /** Starts a read, whose state the result shows. */
    const read = () => {
      const result = { state: "waiting" };
      confirmation.probe({
        probed: (group) => {
          result.state = group === undefined ? "failed" : "confirmed";
        },
      });
      return result;
    };
    return { ...parts, confirmation, read };
  }

  async pass(durationMs = 0): Promise<void> {
    let isOver = false;
    this.clock.timer(durationMs, () => {
      isOver = true;
    });
    await this.clock.until(() => isOver);
  }

  async answer(from: string, id: number, ...terms: number[]): Promise<void> {
    this.probes.answered(nodeId(from), id, terms.map(term));
    await this.pass();
  }
}

test("one probe to the nearest voter confirms all reads and groups of a turn", async () => {
  const leader = new Leader();
  const [first, second] = [leader.group("n1 n2 n3"), leader.group("n3 n2 n1", 2)];
  const reads = [first.read(), second.read(), first.read()];
  await leader.pass();
  await leader.answer("n2", 1, 3, 3);
  await leader.pass(1000);
  expect(reads.map(({ state }) => state)).toEqual(["confirmed", "confirmed", "confirmed"]);
  expect(leader.sent).toEqual(["n2 #1 1,2"]);
});

test("a probe does not confirm a read that arrives after it has left", async () => {
  const leader = new Leader();
  const group = leader.group("n1 n2 n3");
  group.read();
  await leader.pass();
  const later = group.read();
  await leader.pass();
  await leader.answer("n2", 1, 3);
  expect(later.state).toBe("waiting");
  await leader.answer("n2", 2, 3);
  expect(later.state).toBe("confirmed");
});

test("five voters need the answers of two distinct others", async () => {
  const leader = new Leader();
  const read = leader.group("n1 n2 n3 n4 n5").read();
  await leader.pass();
  expect(leader.sent).toEqual(["n2 #1 1", "n3 #1 1"]);
  await leader.answer("n2", 1, 3);
  await leader.answer("n2", 1, 3);
  expect(read.state).toBe("waiting");
  await leader.answer("n3", 1, 3);
  expect(read.state).toBe("confirmed");
});

test.each([
  ["the voter was replaced", members("n1 n3 n4", "", 5)],
  ["the group has grown", members("n1 n2 n3 n4 n5", "", 5)],
  ["the leader was removed", members("n2 n3 n4", "", 5)],
  ["the configuration is joint", members("n1 n2 n4", "n1 n2 n3", 5)],
  ["the configuration is not committed", members("n1 n2 n4", "", 6)],
])("an answer counts in the configuration at its arrival, and not if %s", async (_what, membership) => {
  const leader = new Leader();
  const group = leader.group("n1 n2 n3");
  const read = group.read();
  await leader.pass();
  group.core.membership = membership;
  await leader.answer("n2", 1, 3);
  await leader.pass(600);
  expect(read.state).toBe("failed");
});

test.each([0, 2])(
  "an answer with the term %d does not count, and the other voter is asked at once",
  async (other) => {
    const leader = new Leader();
    const [first, second] = [leader.group("n1 n2 n3"), leader.group("n1 n2 n3", 2)];
    const reads = [first.read(), second.read()];
    await leader.pass();
    await leader.answer("n2", 1, other, other);
    expect(leader.sent).toEqual(["n2 #1 1,2", "n3 #1 1,2"]);
    await leader.answer("n3", 1, other, 3);
    expect(reads.map(({ state }) => state)).toEqual(["failed", "confirmed"]);
    expect([first.confirmation.mayProbe, second.confirmation.mayProbe]).toEqual([false, true]);
    await leader.pass(1000);
    expect(first.confirmation.mayProbe).toBe(true);
  },
);

test.each([{ role: "follower" }, { term: 4 }])(
  "an answer does not count after a change to %j",
  async (change) => {
    const leader = new Leader();
    const group = leader.group("n1 n2 n3");
    const read = group.read();
    await leader.pass();
    Object.assign(group.core, change);
    group.termOf = () => group.core.term;
    await leader.answer("n2", 1, 3);
    expect(read.state).toBe("failed");
  },
);

test.each([0, 80])(
  "with a round trip of %d ms, a late probe is repeated, and then given up",
  async (roundTripMs) => {
    const leader = new Leader();
    leader.roundTripMs = roundTripMs;
    const group = leader.group("n1 n2 n3");
    const read = group.read();
    await leader.pass(2 * roundTripMs + 9);
    expect(leader.sent).toEqual(["n2 #1 1"]);
    await leader.pass(3);
    expect(leader.sent).toEqual(["n2 #1 1", "n3 #1 1"]);
    await leader.pass(2 * roundTripMs + 495);
    expect(read.state).toBe("waiting");
    await leader.pass(10);
    expect(read.state).toBe("failed");
  },
);

test("a later term ends a probe at once", async () => {
  const leader = new Leader();
  const read = leader.group("n1 n2 n3").read();
  await leader.pass();
  await leader.answer("n2", 1, 4);
  expect(read.state).toBe("failed");
});

test("a leader that steps down ends its own questions at once", async () => {
  const leader = new Leader();
  const groups = [leader.group("n1 n2 n3"), leader.group("n1 n2 n3", 2)];
  const reads = groups.map(({ read }) => read());
  await leader.pass();
  groups[0]!.core.role = "follower";
  for (const { confirmation } of groups) confirmation.checkLeadership();
  await leader.pass();
  expect(reads.map(({ state }) => state)).toEqual(["failed", "waiting"]);
});

test("a lost connection makes the leader ask the other voter at once, and then give up", async () => {
  const leader = new Leader();
  const read = leader.group("n1 n2 n3").read();
  await leader.pass();
  leader.probes.disconnected(nodeId("n2"));
  expect(leader.sent).toEqual(["n2 #1 1", "n3 #1 1"]);
  leader.probes.disconnected(nodeId("n3"));
  await leader.pass();
  expect(read.state).toBe("failed");
});

test("for a second after a late probe, all voters are asked at once", async () => {
  const leader = new Leader();
  const group = leader.group("n1 n2 n3");
  group.read();
  await leader.pass(20);
  await leader.answer("n3", 1, 3);
  group.read();
  await leader.pass();
  await leader.answer("n3", 2, 3);
  await leader.pass(1000);
  group.read();
  await leader.pass();
  expect(leader.sent.slice(2)).toEqual(["n2 #2 1", "n3 #2 1", "n2 #3 1"]);
});

test("a disconnected voter is skipped, and without any voter the probe fails at once", async () => {
  const leader = new Leader();
  const group = leader.group("n1 n2 n3");
  leader.disconnected.add("n2");
  group.read();
  await leader.pass();
  expect(leader.sent).toEqual(["n3 #1 1"]);
  leader.disconnected.add("n3");
  const read = group.read();
  await leader.pass(1);
  expect(read.state).toBe("failed");
});

test.each([
  ["lacks its data", "state", { hasData: false }],
  ["is suspended", "core", { isSuspended: true }],
  ["must repeat a split", "splits", { mustRepeat: true }],
  ["has an unapplied entry", "core", { commitIndex: 6 }],
] as const)("a leader that %s answers nothing at once", (_what, part, change) => {
  const group = new Leader().group("n1");
  expect(group.confirmation.isCurrent).toBe(true);
  Object.assign(group[part], change);
  expect(group.confirmation.isCurrent).toBe(false);
});
