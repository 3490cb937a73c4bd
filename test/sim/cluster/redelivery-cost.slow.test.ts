/** What redelivery costs in log entries and in time, on a virtual clock. */
import { expect, test } from "bun:test";
import { keyIn, SeveralGroups, type Words } from "../world/several-groups.ts";

const QUEUE = keyIn(0, "queue");
const ROUNDS = 100;
const POP: readonly Words[] = [["BRPOP", QUEUE, "0"]];
/** As a worker of BullMQ does, which is woken by a marker and then runs scripts. */
const WAKE: readonly Words[] = [
  ["ZADD", keyIn(0, "marker"), "0", "0"],
  ["BZPOPMIN", keyIn(0, "marker"), "0"],
  ["EVAL", "return redis.call('rpop', KEYS[1])", "1", QUEUE],
];

/** Each client sends the commands one after another, `ROUNDS` times. `n1` leads. */
async function costOf(isOn: boolean, node: string, clients: number, commands: readonly Words[]) {
  const cluster = await SeveralGroups.start(1, 1, { isSingle: node === "a single node" });
  const [leader, follower] = cluster.machines;
  await cluster.execute(leader, { kind: "setRedelivery", id: undefined, isOn, forwarded: false });
  await cluster.ask(leader, ["RPUSH", QUEUE, ...Array<string>(clients * ROUNDS).fill("job")]);
  await cluster.wait(100);
  const replica = cluster.replicaOn(leader, 0)!;
  const [index, startMs] = [replica.status().lastIndex, cluster.clock.nowMs()];
  const work = async (): Promise<void> => {
    const connection = await cluster.connect(node === "a follower" ? follower : leader);
    for (let round = 0; round < ROUNDS; round++)
      for (const command of commands) await connection.send([command], 5000);
  };
  await cluster.run(Promise.all(Array.from({ length: clients }, work)));
  const cost = { entries: replica.status().lastIndex - index, ms: cluster.clock.nowMs() - startMs };
  expect(await cluster.ask(leader, ["LLEN", QUEUE])).toBe("0");
  await cluster.until(() => replica.machine!.data.receipts.count === 0);
  return cost;
}

test.each(
  ["a single node", "the leader", "a follower"].flatMap((node) => [
    ["one client pops", node, 1, POP] as const,
    ["20 clients pop", node, 20, POP] as const,
    ["a marker wakes a worker", node, 1, WAKE] as const,
  ]),
)("%s on %s", async (_, node, clients, commands) => {
  const without = await costOf(false, node, clients, commands);
  const cost = await costOf(true, node, clients, commands);
  // Settlements share the entries of the clients' writes. The two runs draw different random delays.
  expect(cost.entries).toBeLessThan(1.1 * without.entries);
  expect(cost.ms).toBeLessThan(1.1 * without.ms);
});
