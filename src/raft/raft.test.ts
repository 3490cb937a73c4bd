import { describe, expect, test } from "bun:test";
import { INDEX_ZERO, type LogIndex, nodeId } from "../../protocol/ids.ts";
import {
  appendsTo,
  at,
  BYTES,
  foundedBy,
  kinds,
  n1,
  n2,
  n3,
  n4,
  reply,
  Solo,
  t,
  voteRequest,
} from "../../test/support/raft/solo.ts";
import { AssertionError } from "../lib/assert.ts";

describe("terms and votes", () => {
  test("a node votes once in a term, writes the vote with the term, and replies after the sync", () => {
    const { core } = new Solo();
    core.step(voteRequest(n2, 5));
    core.step(voteRequest(n3, 5));
    core.step(voteRequest(n2, 5));
    const output = core.takeOutput();
    expect(output.hardState).toEqual({ term: t(5), votedFor: n2, commit: INDEX_ZERO });
    expect(output.messages).toEqual([]);
    expect(output.messagesAfterSync).toEqual(
      [
        { to: n2, granted: true },
        { to: n3, granted: false },
        { to: n2, granted: true },
      ].map((answer) => ({ kind: "voteReply", from: n1, term: t(5), preVote: false, ...answer }) as const),
    );
  });

  test("a candidate with an older log gets no vote, but its term is adopted", () => {
    const { core } = new Solo({}, [1, 2]);
    core.step(voteRequest(n2, 5, { lastIndex: at(7), lastTerm: t(1) }));
    const output = core.takeOutput();
    expect(output.hardState).toMatchObject({ term: t(5), votedFor: undefined });
    expect(output.messagesAfterSync).toMatchObject([{ granted: false, term: t(5) }]);
  });

  test("a vote in a term that the node already has is written too", () => {
    const { core } = new Solo({}, [], { term: t(5), votedFor: undefined, commit: INDEX_ZERO });
    core.step(voteRequest(n2, 5));
    expect(core.takeOutput().hardState).toMatchObject({ term: t(5), votedFor: n2 });
  });

  test("a vote still counts after a restart", () => {
    const { core } = new Solo({}, [], { term: t(5), votedFor: n2, commit: INDEX_ZERO });
    core.step(voteRequest(n3, 5));
    expect(core.takeOutput()).toMatchObject({
      hardState: undefined,
      messagesAfterSync: [{ granted: false }],
    });
  });

  test("a pre-vote changes neither term nor vote nor election timer", () => {
    const solo = new Solo();
    solo.tick(9);
    solo.core.step(voteRequest(n2, 1, { preVote: true }));
    const output = solo.take();
    expect(output.hardState).toBeUndefined();
    expect(output.messagesAfterSync).toMatchObject([{ granted: true, preVote: true, term: t(1) }]);
    solo.tick(1);
    expect(solo.core.role).toBe("preCandidate");
  });

  test("granting a vote resets the election timer, refusing one does not", () => {
    const solo = new Solo({}, [2]);
    solo.tick(9);
    solo.core.step(voteRequest(n2, 5, { lastTerm: t(1) }));
    solo.tick(1);
    expect(solo.core.role).toBe("preCandidate");

    const other = new Solo({}, [2]);
    other.tick(9);
    other.core.step(voteRequest(n2, 5));
    other.tick(9);
    expect(other.core.role).toBe("follower");
  });

  test("a node that heard its leader within an election timeout ignores candidates, except for a leadership transfer", () => {
    const solo = new Solo();
    solo.hearFrom(n2, 3);
    solo.take();
    solo.tick(9);
    solo.core.step(voteRequest(n3, 4));
    solo.core.step(voteRequest(n3, 4, { preVote: true }));
    expect(solo.core.hasOutput).toBe(false);
    expect(solo.core.term).toBe(t(3));
    solo.core.step(voteRequest(n3, 4, { transfer: true }));
    expect(solo.take().messagesAfterSync).toMatchObject([{ granted: true }]);
  });

  test("a leader ignores candidates likewise", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.step(voteRequest(n3, 7));
    expect(solo.core.role).toBe("leader");
  });

  test("a candidate sends pre-votes first, and writes its own vote before it requests others", () => {
    const { core } = new Solo();
    core.campaign();
    const question = core.takeOutput();
    expect(kinds(question.messages)).toEqual(["vote n2", "vote n3"]);
    expect(question.messages).toMatchObject([{ preVote: true, term: t(1) }, { preVote: true }]);
    expect(question.hardState).toBeUndefined();
    core.step({ kind: "voteReply", from: n3, to: n1, term: t(1), preVote: true, granted: true });
    const request = core.takeOutput();
    expect(request.hardState).toMatchObject({ term: t(1), votedFor: n1 });
    expect(request.messages).toEqual([]);
    expect(kinds(request.messagesAfterSync)).toEqual(["vote n2", "vote n3"]);
  });

  test("a reply to an earlier pre-vote doesn't count", () => {
    const solo = new Solo();
    solo.core.campaign();
    solo.hearFrom(n3, 1);
    solo.core.campaign();
    solo.vote(n2, t(1), true);
    expect(solo.core.role).toBe("preCandidate");
    solo.vote(n2, t(2), true);
    expect(solo.core.role).toBe("candidate");
  });

  test("old leaders and candidates are told the current term", () => {
    const solo = new Solo({}, [], { term: t(5), votedFor: undefined, commit: INDEX_ZERO });
    solo.hearFrom(n2, 3);
    solo.core.step(voteRequest(n3, 4));
    const output = solo.take();
    expect(output.messages).toMatchObject([{ kind: "heartbeatReply", to: n2, term: t(5), readRound: 0 }]);
    expect(output.messagesAfterSync).toMatchObject([{ kind: "voteReply", to: n3, term: t(5) }]);
    expect(solo.core.leader).toBeUndefined();
  });

  test("replies of non-members and messages for other nodes are ignored", () => {
    const { core } = new Solo();
    core.step(reply(nodeId("n9"), t(5), { accepted: false }));
    core.step({ ...voteRequest(n2, 5), to: n3 });
    expect(core.term).toBe(t(0));
    expect(core.hasOutput).toBe(false);
  });

  test("requests of non-members count, because they may know newer members", () => {
    const { core } = new Solo();
    core.step(voteRequest(nodeId("n9"), 5));
    expect(core.takeOutput().messagesAfterSync).toMatchObject([{ to: nodeId("n9"), granted: true }]);
    core.step({
      kind: "heartbeat",
      from: nodeId("n8"),
      to: n1,
      term: t(6),
      commit: at(0),
      readRound: 0,
      quiesce: false,
    });
    expect(core.leader).toBe(nodeId("n8"));
  });

  test("only the leader of the term can send timeoutNow", () => {
    const solo = new Solo();
    solo.hearFrom(n2, 3);
    solo.core.step({ kind: "timeoutNow", from: n3, to: n1, term: t(3) });
    expect(solo.core.role).toBe("follower");
    solo.core.step({ kind: "timeoutNow", from: n2, to: n1, term: t(3) });
    expect(solo.core.role).toBe("candidate");
    expect(solo.take().messagesAfterSync).toMatchObject([{ transfer: true, preVote: false }, {}]);
  });

  test("two leaders in one term break an assertion", () => {
    const solo = new Solo();
    solo.lead();
    expect(() => solo.hearFrom(n2, 1)).toThrow(AssertionError);
  });
});

describe("a leader", () => {
  test("sends each follower one append with everything proposed since the last Output", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    solo.take();
    expect([1, 2, 3].map(() => solo.core.propose(BYTES))).toEqual([2, 3, 4].map(at));
    const output = solo.take();
    expect(appendsTo(n2, output)).toMatchObject([{ prevIndex: 1, prevTerm: 1, commit: 1 }]);
    expect(appendsTo(n2, output)[0]!.entries).toHaveLength(3);
    // Nothing is known of n3 yet, and a probe to it is in flight.
    expect(appendsTo(n3, output)).toEqual([]);
    expect(solo.core.hasOutput).toBe(false);
  });

  test("sends a backlog in appends of limited size, up to the limit in flight", () => {
    const solo = new Solo();
    solo.lead();
    for (let i = 0; i < 60; i++) solo.core.propose(BYTES);
    solo.take();
    solo.ack(n2, 1);
    const first = appendsTo(n2, solo.take());
    expect(first.map(({ entries }) => entries.length)).toEqual([10, 10, 10, 10]);
    solo.ack(n2, 21);
    const second = appendsTo(n2, solo.take());
    expect(second.map(({ prevIndex }) => prevIndex)).toEqual([41, 51].map(at));
  });

  test("limits the bytes in flight, too", () => {
    const solo = new Solo({ inflightBytesMax: 150 });
    solo.lead();
    for (let i = 0; i < 60; i++) solo.core.propose(BYTES);
    solo.take();
    solo.ack(n2, 1);
    expect(appendsTo(n2, solo.take()).map(({ entries }) => entries.length)).toEqual([10, 5]);
    expect(solo.core.hasOutput).toBe(false);
  });

  test("counts itself only once its own log is durable", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.propose(BYTES);
    solo.take();
    solo.ack(n2, 2);
    expect(solo.core.commitIndex).toBe(at(1));
    solo.core.persisted(at(2), t(1));
    expect(solo.core.commitIndex).toBe(at(2));
  });

  test("commits without its own disk if the others are a majority, but applies only what it has on disk", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.propose(BYTES);
    solo.take();
    solo.ack(n2, 2);
    solo.ack(n3, 2);
    expect(solo.core.commitIndex).toBe(at(2));
    expect(solo.take().committed).toHaveLength(1);
    solo.core.persisted(at(2), t(1));
    expect(solo.take().committed).toHaveLength(1);
  });

  test("commits entries of earlier terms only with one of its own (figure 8)", () => {
    const solo = new Solo({}, [1, 2, 2]);
    solo.lead();
    solo.ack(n2, 3);
    solo.ack(n3, 3);
    expect(solo.core.commitIndex).toBe(at(0));
    solo.ack(n3, 4);
    expect(solo.core.commitIndex).toBe(at(4));
  });

  test("begins its term with an entry of its own", () => {
    const solo = new Solo({}, [1]);
    solo.lead();
    expect(solo.log.entries(at(2), at(3), 1)).toMatchObject([{ term: t(2), kind: "noop" }]);
  });

  test("tells a follower no commit index beyond its match index", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    solo.take();
    solo.tick(3);
    expect(solo.take().messages).toMatchObject([
      { kind: "heartbeat", to: n2, commit: at(1) },
      { kind: "heartbeat", to: n3, commit: at(0) },
    ]);
  });

  test("steps down when no majority has answered for an election timeout, and not before", () => {
    const solo = new Solo();
    solo.lead();
    solo.tick(5);
    solo.heard(n3);
    solo.tick(9);
    expect(solo.core.status().replicas).toMatchObject([
      { node: n2, active: false },
      { node: n3, active: true },
    ]);
    expect(solo.core.role).toBe("leader");
    solo.tick(1);
    expect(solo.core.role).toBe("follower");
    expect(solo.core.leader).toBeUndefined();
    expect(solo.core.propose(BYTES)).toBeUndefined();
  });

  test("steps down for a higher term", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.step(reply(n2, t(9), { accepted: false }));
    expect(solo.core).toMatchObject({ role: "follower", term: t(9), leader: undefined });
  });

  test("ignores acknowledgements of earlier terms", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.step(reply(n2, t(0), { index: at(1) }));
    expect(solo.core.commitIndex).toBe(at(0));
  });

  test("finds the last matching entry in one round trip per term", () => {
    const solo = new Solo({}, [1, 1, 4, 4, 4, 6]);
    solo.lead();
    solo.core.step(
      reply(n2, solo.core.term, { accepted: false, index: at(6), hintIndex: at(5), hintTerm: t(3) }),
    );
    expect(appendsTo(n2, solo.take())).toMatchObject([{ prevIndex: at(2), prevTerm: t(1) }]);
  });

  test("ignores a repeated rejection", () => {
    const solo = new Solo({}, [1, 1, 1]);
    solo.lead();
    const no = reply(n2, solo.core.term, {
      accepted: false,
      index: at(3),
      hintIndex: at(1),
      hintTerm: t(1),
    });
    solo.core.step(no);
    expect(appendsTo(n2, solo.take())).toHaveLength(1);
    solo.core.step(no);
    expect(solo.core.hasOutput).toBe(false);
  });

  test("sends an unreachable follower nothing until it answers a heartbeat", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    solo.core.propose(BYTES);
    solo.takeDurable();
    solo.core.unreachable(n2);
    solo.core.propose(BYTES);
    expect(appendsTo(n2, solo.takeDurable())).toEqual([]);
    solo.tick(3);
    solo.take();
    solo.heard(n2);
    expect(appendsTo(n2, solo.take())).toMatchObject([{ prevIndex: at(1), entries: [{}, {}] }]);
  });

  test("does not repeat appends because of frequent heartbeats for reads", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    solo.core.propose(BYTES);
    solo.takeDurable();
    for (let i = 0; i < 5; i++) {
      const round = solo.core.readIndex()!;
      solo.take();
      solo.heard(n2, round);
      solo.heard(n3, round);
      expect(solo.take().messages).toEqual([]);
    }
  });
});

describe("a leadership transfer", () => {
  test("waits until the target is up to date, and refuses proposals meanwhile", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.propose(BYTES);
    solo.takeDurable();
    solo.ack(n2, 1);
    solo.take();
    solo.core.transferLeadership(n2);
    expect(solo.core.propose(BYTES)).toBeUndefined();
    expect(solo.core.hasOutput).toBe(false);
    solo.ack(n2, 2);
    expect(kinds(solo.take().messages)).toEqual(["timeoutNow n2"]);
    expect(solo.core.hasOutput).toBe(false);
  });

  test("keeps a target that may be campaigning, unless it is unreachable", () => {
    const solo = new Solo();
    solo.lead();
    for (const node of [n2, n3]) solo.ack(node, 1);
    solo.take();
    solo.core.transferLeadership(n2);
    expect(kinds(solo.take().messages)).toEqual(["timeoutNow n2"]);
    solo.core.transferLeadership(n3);
    expect(solo.core.hasOutput).toBe(false);
    solo.core.unreachable(n2);
    solo.core.transferLeadership(n3);
    expect(kinds(solo.take().messages)).toEqual(["timeoutNow n3"]);
  });

  test("is abandoned after an election timeout", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.transferLeadership(n3);
    solo.tick(9);
    solo.heard(n2);
    expect(solo.core.propose(BYTES)).toBeUndefined();
    solo.tick(1);
    expect(solo.core.propose(BYTES)).toBe(at(2));
  });

  test("to the leader itself or to a non-member does nothing", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.transferLeadership(n1);
    solo.core.transferLeadership(nodeId("n9"));
    expect(solo.core.propose(BYTES)).toBe(at(2));
  });
});

describe("reads", () => {
  test("are confirmed only by replies to later heartbeats", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    solo.take();
    const first = solo.core.readIndex()!;
    solo.take();
    const second = solo.core.readIndex()!;
    expect(kinds(solo.take().messages)).toEqual(["heartbeat n2", "heartbeat n3"]);
    solo.heard(n2, first);
    expect(solo.take().reads).toEqual([{ round: first, index: at(1) }]);
    solo.heard(n2, first);
    solo.heard(n3, first);
    expect(solo.take().reads).toEqual([]);
    solo.heard(n3, second);
    expect(solo.take().reads).toEqual([{ round: second, index: at(1) }]);
  });

  test("wait for the first commit of the leader's own term", () => {
    const solo = new Solo({}, [1, 1], { term: t(1), votedFor: undefined, commit: at(1) });
    solo.lead();
    const round = solo.core.readIndex()!;
    solo.take();
    solo.heard(n2, round);
    expect(solo.take().reads).toEqual([]);
    solo.ack(n2, 2);
    expect(solo.take().reads).toEqual([]);
    solo.ack(n2, 3);
    expect(solo.take().reads).toEqual([{ round, index: at(3) }]);
  });

  test("are not granted in a later term", () => {
    const solo = new Solo();
    solo.lead();
    solo.ack(n2, 1);
    const round = solo.core.readIndex()!;
    solo.take();
    solo.hearFrom(n3, 2);
    expect(solo.take()).toMatchObject({ reads: [], lostReadsUpTo: round });
    expect(solo.core.readIndex()).toBeUndefined();
  });

  test("need no messages in a group with a single voter", () => {
    const solo = new Solo({ membership: foundedBy(n1) });
    solo.core.campaign();
    const early = solo.core.readIndex()!;
    expect(solo.take().reads).toEqual([]);
    solo.core.persisted(at(1), t(1));
    expect(solo.take().reads).toEqual([{ round: early, index: at(1) }]);
    const late = solo.core.readIndex()!;
    expect(solo.take().reads).toEqual([{ round: late, index: at(1) }]);
  });
});

describe("a follower", () => {
  test("acknowledges, after its sync, the entries it was sent and not others that it has", () => {
    const { core } = new Solo({}, [1, 1, 1]);
    const envelope = { from: n2, to: n1, term: t(1) };
    const place = { prevIndex: at(1), prevTerm: t(1), commit: at(3) };
    const entries = [{ index: at(2), term: t(1), kind: "commands", data: BYTES }] as const;
    core.step({ kind: "append", ...envelope, ...place, entries });
    const output = core.takeOutput();
    expect(output.messages).toEqual([]);
    expect(output.messagesAfterSync).toMatchObject([{ kind: "appendReply", accepted: true, index: at(2) }]);
    expect(output.entries).toEqual([]);
    expect(core.commitIndex).toBe(at(2));
  });

  test("stays a follower as long as it hears its leader", () => {
    const solo = new Solo();
    for (let i = 0; i < 20; i++) {
      solo.hearFrom(n2, 1);
      solo.tick(9);
      expect(solo.core).toMatchObject({ role: "follower", leader: n2 });
    }
    solo.tick(1);
    // Messages that are late again and again made it patient.
    expect(solo.core).toMatchObject({ role: "follower", leader: n2 });
    solo.tick(2 * 9);
    expect(solo.core).toMatchObject({ role: "preCandidate", leader: undefined, term: t(1) });
  });

  test("takes its turn after an election timeout without the leader, and the turns change with the term", () => {
    const ticksIn = (inTerm: number): number => {
      const solo = new Solo({ membership: foundedBy(n1, n2, n3, n4) });
      solo.hearFrom(n2, inTerm);
      let ticks = 0;
      for (; solo.core.role === "follower"; ticks++) solo.tick(1);
      return ticks;
    };
    expect([3, 4, 5, 6].map(ticksIn)).toEqual([11, 13, 15, 11]);
  });

  test("is as patient as ever after a single cut", () => {
    const solo = new Solo();
    solo.hearFrom(n2, 1);
    solo.tick(9);
    for (let i = 0; i < 20; i++) {
      solo.hearFrom(n2, 1);
      solo.tick(2);
    }
    solo.tick(11);
    expect(solo.core).toMatchObject({ role: "preCandidate", leader: undefined, term: t(1) });
  });
});

describe("the HardState", () => {
  test("is not written for the commit index alone", () => {
    const solo = new Solo();
    solo.lead();
    solo.core.propose(BYTES);
    expect(solo.takeDurable().hardState).toBeUndefined();
    solo.ack(n2, 2);
    const output = solo.take();
    expect(output.committed).toHaveLength(2);
    expect(output.hardState).toBeUndefined();
  });

  test("includes the commit index from time to time, with entries", () => {
    const solo = new Solo();
    solo.lead();
    let written = 0;
    let commit: LogIndex | undefined;
    for (let i = 0; i < 3000; i++) {
      const index = solo.core.propose(BYTES)!;
      const { hardState } = solo.takeDurable();
      if (hardState !== undefined) {
        written++;
        commit = hardState.commit;
      }
      solo.ack(n2, index);
      solo.take();
    }
    expect(written).toBe(2);
    expect(commit).toBe(at(2048));
  });
});

test("a core with nothing to do has no Output", () => {
  const solo = new Solo();
  expect(solo.core.hasOutput).toBe(false);
  solo.tick(1);
  expect(solo.core.hasOutput).toBe(false);
  expect(solo.take()).toEqual({
    install: undefined,
    hardState: undefined,
    entries: [],
    messages: [],
    messagesAfterSync: [],
    committed: [],
    reads: [],
    lostReadsUpTo: 0,
    snapshots: [],
  });
});

test("a core asserts that its limits and its log are consistent", () => {
  expect(() => new Solo({ heartbeatTicks: 10 })).toThrow("the election timeout (10 ticks) must exceed");
  expect(() => new Solo({ inflightBytesMax: 0 })).toThrow("limits on appends");
  const zero = { term: t(0), votedFor: undefined, commit: INDEX_ZERO };
  expect(() => new Solo({}, [1, 2], zero)).toThrow("the log ends in term 2");
});

test("a read that waits for a majority proceeds once the leader is the only voter", () => {
  const solo = new Solo();
  solo.lead();
  solo.ack(n2, 1);
  expect(solo.core.changeMembers({ voters: [n1], learners: [] })).toBe(at(2));
  const round = solo.core.readIndex()!;
  expect(solo.takeDurable().reads).toEqual([]);
  solo.ack(n2, 2);
  expect(solo.takeDurable().reads).toEqual([{ round, index: at(1) }]);
});
