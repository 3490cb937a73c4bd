/** The age that a replica states with a stale read must never be less than the real one. */
import { expect, test } from "bun:test";
import type { NodeId } from "../../../protocol/ids.ts";
import { Hosts, type Member } from "../../../test/support/replica/hosts.ts";

const GROUP = 1;

function ageOf(member: Member): number {
  const answer = member.readStale(GROUP, "k");
  if (answer.kind !== "value") throw new Error(`a stale read got ${answer.kind}`);
  return answer.ageMs;
}

test("a follower that only reaches a leader without a majority states the age of that leader's knowledge", async () => {
  const hosts = new Hosts(5);
  const leader = await hosts.leaderOf(GROUP);
  const members = [...hosts.members.values()];
  const follower = members.find((member) => member !== leader)!;
  await hosts.pass(1000);
  expect(ageOf(follower)).toBeLessThan(250);
  const isNear = (id: NodeId) => id === leader.id || id === follower.id;
  hosts.passes = ({ from, to }) => isNear(from) === isNear(to);
  for (const { id, host } of members) {
    for (const other of members) if (isNear(id) !== isNear(other.id)) host.disconnected(other.id);
  }
  const far = members.filter(({ id }) => !isNear(id));
  const next = () => far.find(({ host }) => host.replicas[GROUP]!.isLeader);
  await hosts.clock.until(() => next() !== undefined, 1000);
  const written = next()!.put(GROUP, "k", "new");
  await hosts.clock.until(() => written.answer !== undefined, 1000);
  const writtenMs = hosts.clock.nowMs();
  for (let i = 0; i < 100; i++) {
    for (const member of [leader, follower]) {
      expect(ageOf(member)).toBeGreaterThanOrEqual(hosts.clock.nowMs() - writtenMs);
    }
    await hosts.pass(10);
  }
});
