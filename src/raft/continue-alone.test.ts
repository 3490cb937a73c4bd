import { expect, test } from "bun:test";
import { decodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import { at, BYTES, n1, n2, n3, n4, Solo, t, voteRequest } from "../../test/support/raft/solo.ts";
import { hasLostMajority } from "./configuration.ts";

const ALONE = { voters: [n1], outgoing: [], learners: [] };

test("a follower whose majority is lost leads alone, and everything in its log is committed", () => {
  const solo = new Solo({}, [1, 1, 2]);
  solo.hearFrom(n2, 2, 1);
  solo.takeDurable();
  solo.core.continueAlone(at(0));
  const output = solo.take();
  // The commit waits until the log is durable, like any other.
  expect(output.committed).toEqual([]);
  expect(output.entries.map(({ index, term, kind }) => [index, term, kind])).toEqual([
    [at(4), t(3), "config"],
    [at(5), t(4), "noop"],
  ]);
  expect(decodeConfiguration(output.entries[0]!.data)).toEqual(ALONE);
  expect(output.hardState).toMatchObject({ term: t(4), votedFor: n1 });
  solo.core.persisted(at(5), t(4));
  expect(solo.take().committed.map(({ index }) => index)).toEqual([2, 3, 4, 5].map(at));
  expect(solo.core).toMatchObject({
    role: "leader",
    commitIndex: at(5),
    membership: { configuration: ALONE },
  });
  expect(solo.core.propose(BYTES)).toBe(at(6));
});

test("a leader without followers, in the middle of a change of members, can continue as well", () => {
  const solo = new Solo();
  solo.lead();
  solo.ack(n2, 1);
  solo.core.changeMembers({ voters: [n1, n2, n3], learners: [n4] });
  solo.takeDurable();
  for (const node of [n2, n4]) solo.ack(node, 2);
  solo.core.changeMembers({ voters: [n1, n2, n4], learners: [] });
  solo.core.propose(BYTES);
  solo.takeDurable();
  expect(solo.core.commitIndex).toBe(at(2));
  solo.core.continueAlone(at(0));
  solo.takeDurable();
  expect(solo.core).toMatchObject({ role: "leader", membership: { configuration: ALONE } });
  expect(solo.core.commitIndex).toBe(solo.core.lastIndex);
});

test("the new configuration comes after the index that others know", () => {
  const solo = new Solo({}, [1]);
  solo.core.continueAlone(at(3));
  solo.takeDurable();
  expect(solo.core.membership).toEqual({ index: at(4), configuration: ALONE });
});

test("after a restart the replica still leads alone, and lost voters can't win against it", () => {
  const solo = new Solo({}, [1, 1]);
  solo.core.continueAlone(at(0));
  const { entries, hardState } = solo.takeDurable();
  expect(entries.map(({ term }) => term)).toEqual([t(2), t(3)]);
  const again = new Solo({ membership: { index: at(3), configuration: ALONE } }, [1, 1, 2, 3], hardState);
  again.core.campaign();
  again.takeDurable();
  expect(again.core.role).toBe("leader");
  again.core.step(voteRequest(n2, 9, { lastIndex: at(2), lastTerm: t(1) }));
  expect(
    again.take().messagesAfterSync.some((message) => message.kind === "voteReply" && message.granted),
  ).toBe(false);
});

test("a majority is lost if either set of voters can't decide", () => {
  const joint = { voters: [n1, n2, n4], outgoing: [n1, n2, n3], learners: [] };
  const lost = (...nodes: (typeof n1)[]) => hasLostMajority(joint, new Set(nodes));
  expect([lost(), lost(n1), lost(n3, n4), lost(n2, n4), lost(n2, n3)]).toEqual([
    false,
    false,
    false,
    true,
    true,
  ]);
  expect(hasLostMajority({ ...joint, outgoing: [] }, new Set([n2, n3]))).toBe(false);
});
