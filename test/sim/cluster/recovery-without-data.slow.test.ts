/** Recoveries in which the only surviving members of a group were still waiting for its data. */
import { expect, spyOn, test } from "bun:test";
import { groupOfShard, nodeId, SYSTEM_GROUP, shardId } from "../../../protocol/ids.ts";
import { recover } from "../../../src/cli/commands/recover.ts";
import { planRecovery, type RecoveryPlan } from "../../../src/cli/recovery-plan.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { keyOfEachShard } from "../../support/keys.ts";
import { testSeed } from "../../support/seed.ts";
import { fiveMachines, SHARDS } from "./five-machines.ts";

const SEED = testSeed("recovery-without-data");
const KEY = keyOfEachShard(SHARDS, "key")[0]!;
const SHARD = shardId(0);

/**
 * Writes the versions 1 and 2 of a key, adds learners of its shard on n4 or n5, and loses the voters.
 * `learners` says which version each learner has received, where 0 is no entry and 3 is the whole log.
 */
async function loseVoters(groups: number, learners: Readonly<Record<string, number>>) {
  const cluster = await fiveMachines(SEED, 3, groups);
  const { client, groupsNow, machines, pass, settle, until } = cluster;
  const [voters, survivors] = [machines.slice(0, 3), machines.slice(3)];
  const lastIndexes = [0];
  for (const version of ["1", "2"]) {
    await settle(client.put(KEY, version));
    lastIndexes.push(Math.max(...voters.map((voter) => voter.describe(SHARD, 0)!.lastIndex)));
  }
  lastIndexes.push(Number.POSITIVE_INFINITY);

  const { receive } = Replica.prototype;
  using _ = spyOn(Replica.prototype, "receive").mockImplementation(function (this: Replica, message, sentMs) {
    if (this.group === SYSTEM_GROUP || voters.some(({ name }) => name === message.to))
      return receive.call(this, message, sentMs);
    const lastIndex = lastIndexes[learners[message.to] ?? 0]!;
    if (this.shards.first !== SHARD || lastIndex === 0) return;
    if (message.kind !== "append") return receive.call(this, message, sentMs);
    const entries = message.entries.filter(({ index }) => index <= lastIndex);
    receive.call(this, { ...message, entries }, sentMs);
  });
  for (const machine of survivors) machine.install();
  await pass(2000);
  const ids = Object.keys(learners).map(nodeId);
  for (const id of ids) {
    if (!groupsNow()[0]!.desiredVoters.includes(id)) await settle(client.addReplica(id, { shard: SHARD }));
  }
  // A learner with the whole log may be promoted before the other one is added.
  await until(() => {
    const { current } = groupsNow()[0]!;
    return ids.every(
      (id) => (learners[id] === 3 && current.voters.includes(id)) || current.learners.includes(id),
    );
  });
  await pass(500);
  for (const machine of voters) machine.end("powerLost");
  await pass(15_000);
  const plan = planRecovery(await settle(client.status({ address: "n4:7001" })), []) as RecoveryPlan;
  return { ...cluster, survivors, plan };
}

test.each<[number, Record<string, number>, string | undefined]>([
  [1, { n4: 0 }, undefined],
  [1, { n5: 0 }, undefined],
  [1, { n4: 0, n5: 0 }, undefined],
  [SHARDS, { n4: 0, n5: 0 }, undefined],
  [SHARDS, { n4: 0, n5: 1 }, "1"],
  [SHARDS, { n4: 1, n5: 2 }, "2"],
])("with %d groups and the learners %j, the key has the version %p", async (groups, learners, version) => {
  const { client, machines, survivors, plan, settle, until } = await loseVoters(groups, learners);
  expect(plan.gone.includes(SHARD)).toBe(version === undefined);
  await settle(recover(client, plan));
  expect<string | undefined>(await settle(client.getText(KEY))).toBe(version);
  await settle(client.put(KEY, "new"));
  await until(() => {
    const [one, other] = survivors.map((machine) => machine.digest(SHARD));
    return survivors[0]!.describe(SHARD, 0)?.voters.length === 2 && Bun.deepEquals(one, other);
  });
  expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
});

test.each([1, 3])("an empty replica does not continue while another has the version %d", async (version) => {
  const { client, plan, settle } = await loseVoters(SHARDS, { n4: 0, n5: version });
  await settle(recover(client, { ...plan, groups: plan.groups.filter(({ shard }) => shard < 0), gone: [] }));
  const refused = client.recover("n4:7001", plan.lost, [groupOfShard(SHARD)]).catch(String);
  expect(await settle(refused)).toContain("n5 may still have shard 0");
});
