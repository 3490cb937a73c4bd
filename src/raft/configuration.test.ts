import { describe, expect, test } from "bun:test";
import { INDEX_ZERO, logIndex, type NodeId, nodeId, term } from "../../protocol/ids.ts";
import { CONFIGURATION_NODES_MAX, encodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type { Configuration, Entry } from "../../protocol/peer/peer-messages.ts";
import { AssertionError } from "../lib/assert.ts";
import {
  ConfigurationHistory,
  faultOf,
  initialConfiguration,
  membersOf,
  membersTowards,
  nextConfiguration,
  votersOf,
  withoutOutgoing,
} from "./configuration.ts";

const [n1, n2, n3, n4, n5] = ["n1", "n2", "n3", "n4", "n5"].map(nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const at = logIndex;

function entry(index: number, configuration: Configuration): Entry {
  return { index: at(index), term: term(1), kind: "config", data: encodeConfiguration(configuration) };
}

describe("a membership change", () => {
  test("is joint if voters change, not if only learners do", () => {
    const now = { voters: [n1, n2], outgoing: [], learners: [n3] };
    expect(nextConfiguration(now, { voters: [n3, n1], learners: [n2] })).toEqual({
      voters: [n1, n3],
      outgoing: [n1, n2],
      learners: [n2],
    });
    expect(nextConfiguration(now, { voters: [n2, n1], learners: [n4] })).toEqual({
      voters: [n1, n2],
      outgoing: [],
      learners: [n4],
    });
  });

  test("ends with the new voters alone", () => {
    const joint = nextConfiguration(initialConfiguration([n1, n2]), { voters: [n1], learners: [n2] });
    expect(withoutOutgoing(joint)).toEqual({ voters: [n1], outgoing: [], learners: [n2] });
    expect(() => nextConfiguration(joint, { voters: [n1], learners: [] })).toThrow(AssertionError);
  });

  test("adds new voters as learners first", () => {
    const now = { voters: [n1, n2], outgoing: [], learners: [n3] };
    const step = (voters: NodeId[], learners: NodeId[]) =>
      membersTowards(now, { voters, learners }, () => true);
    expect(step([n1, n3, n4], [])).toEqual({ voters: [n1, n2], learners: [n3, n4] });
    expect(step([n1, n3], [])).toEqual({ voters: [n1, n3], learners: [] });
    expect(step([n1, n2], [n3])).toBeUndefined();
    expect(step([n1], [n2, n3])).toEqual({ voters: [n1], learners: [n2, n3] });
  });

  test("removes learners that are no longer desired, even while others still have to join", () => {
    const now = { voters: [n1, n2], outgoing: [], learners: [n3] };
    const next = membersTowards(now, { voters: [n1, n4], learners: [] }, () => false);
    expect(next).toEqual({ voters: [n1, n2], learners: [n4] });
  });

  test("does not wait for a learner that does not catch up: an outgoing voter keeps its vote, and the rest happens", () => {
    const now = { voters: [n1, n2, n3], outgoing: [], learners: [n4, n5] };
    const step = (ready: NodeId[], voters: NodeId[], learners: NodeId[] = [], from: Configuration = now) =>
      membersTowards(from, { voters, learners }, (node) => ready.includes(node));
    // n3 is dead, n2 is not.
    expect(step([n1, n2, n4], [n1, n4, n5])).toEqual({ voters: [n1, n2, n4], learners: [n5] });
    const half = { voters: [n1, n2, n4], outgoing: [], learners: [n5] };
    expect(step([n1, n2, n4], [n1, n4, n5], [], half)).toBeUndefined();
    expect(step([n1, n2, n4, n5], [n1, n4, n5], [], half)).toEqual({ voters: [n1, n4, n5], learners: [] });
    // No learner has caught up: only changes that need no replacement are possible.
    expect(step([n1, n2], [n1, n4, n5])).toBeUndefined();
    expect(step([n1, n2], [n1, n4])).toEqual({ voters: [n1, n2], learners: [n4] });
    // A voter doesn't become a learner either before its replacement can vote.
    expect(step([n1, n2], [n1, n2, n4], [n3, n5])).toBeUndefined();
    expect(step([n1, n2, n4], [n1, n2, n4], [n3, n5])).toEqual({ voters: [n1, n2, n4], learners: [n3, n5] });
  });

  test("names no more nodes than an entry can hold", () => {
    const nodes = (count: number): NodeId[] => Array.from({ length: count }, (_, i) => nodeId(`m${i}`));
    const most = nodes(CONFIGURATION_NODES_MAX);
    expect(faultOf({ voters: most, learners: [] })).toBeUndefined();
    expect(faultOf({ voters: nodes(CONFIGURATION_NODES_MAX + 1), learners: [] })).toContain("more than");
    const learners = nodes(CONFIGURATION_NODES_MAX + 1).map((node) => nodeId(`l${node}`));
    expect(faultOf({ voters: most, learners })).toContain("more than");
  });

  test("must leave a voter and name each node once", () => {
    expect(faultOf({ voters: [], learners: [n1] })).toBe("there would be no voter left");
    expect(faultOf({ voters: [n1], learners: [n1] })).toBe("n1 is named twice");
    expect(faultOf({ voters: [n1, n2], learners: [n3] })).toBeUndefined();
  });
});

test("keeps outgoing voters as members while both sets decide", () => {
  const joint = { voters: [n3, n4], outgoing: [n1, n3], learners: [n1] };
  expect(membersOf(joint)).toEqual([n1, n3, n4]);
  expect(votersOf(joint)).toEqual([n1, n3, n4]);
});

describe("the configurations of a log", () => {
  const one = initialConfiguration([n1]);
  const two = initialConfiguration([n1, n2]);
  const three = initialConfiguration([n1, n2, n3]);
  const history = (): ConfigurationHistory =>
    new ConfigurationHistory({ index: at(3), configuration: one }, [
      entry(2, three),
      entry(5, two),
      entry(7, three),
    ]);

  test("the last one applies, and applied ones don't count again", () => {
    expect(history().current).toEqual({ index: at(7), configuration: three });
  });

  test("a truncated one is undone", () => {
    const configurations = history();
    configurations.cut(at(8));
    expect(configurations.current.index).toBe(at(7));
    configurations.cut(at(6));
    expect(configurations.current).toEqual({ index: at(5), configuration: two });
    configurations.cut(at(4));
    expect(configurations.current.configuration).toEqual(one);
    expect(() => configurations.cut(at(3))).toThrow(AssertionError);
  });

  test("a committed one can't be truncated", () => {
    const configurations = history();
    configurations.committed(at(6));
    configurations.cut(at(7));
    expect(configurations.current.configuration).toEqual(two);
    expect(() => configurations.cut(at(5))).toThrow(AssertionError);
  });

  test("a voter of any configuration that may still apply can campaign", () => {
    const configurations = new ConfigurationHistory({ index: INDEX_ZERO, configuration: two }, [
      entry(1, initialConfiguration([n3])),
    ]);
    expect([n1, n2, n3, n4].map((node) => configurations.isVoterOfAny(node))).toEqual([
      true,
      true,
      true,
      false,
    ]);
    configurations.committed(at(1));
    expect([n1, n3].map((node) => configurations.isVoterOfAny(node))).toEqual([false, true]);
  });

  test("a removal or a snapshot interrupts a membership, and a commit does not", () => {
    const both = initialConfiguration([n1, n2]);
    const entries = [entry(2, both), entry(3, initialConfiguration([n1])), entry(4, both), entry(5, both)];
    const configurations = new ConfigurationHistory({ index: at(1), configuration: both }, entries);
    for (let commit = 1; commit <= 5; commit++) {
      configurations.committed(at(commit));
      expect([n1, n2].map((node) => configurations.memberSince(node))).toEqual([at(1), at(4)]);
    }
    configurations.reset({ index: at(20), configuration: both });
    expect(configurations.memberSince(n1)).toBe(at(20));
  });

  test("a snapshot brings its own", () => {
    const configurations = history();
    configurations.reset({ index: at(20), configuration: two });
    expect(configurations.current).toEqual({ index: at(20), configuration: two });
  });
});
