/**
 * The counts that make up the cost of a lone request on three nodes. Each write to a socket is a system call
 * and wakes its receiver, and so does each timer. `bun run bench cost` measures the resulting CPU time.
 */
import { expect, spyOn, test } from "bun:test";
import { SimulatedProcess } from "../world/process.ts";
import { ReadCluster, replicaOn } from "./read-cluster.ts";

const REQUESTS = 200;

/**
 * For all nodes together: writes to sockets, turns of the replicas, callbacks at the end of a turn, and
 * timers. The simulated client and each simulated sync take one of the timers.
 */
test.each([
  ["GET a", "leader", { writes: 3, turns: 0, callbacks: 8, timers: 1 }],
  ["HGET h f", "leader", { writes: 3, turns: 0, callbacks: 8, timers: 1 }],
  ["GET a", "follower", { writes: 3, turns: 0, callbacks: 12, timers: 1 }],
  ["SET a 1", "leader", { writes: 5, turns: 5, callbacks: 29, timers: 4 }],
  ["SET a 1", "follower", { writes: 7, turns: 5, callbacks: 35, timers: 4 }],
  ["HSET h f 1", "leader", { writes: 5, turns: 5, callbacks: 29, timers: 4 }],
])("the counts of %s at the %s", async (command, role, expected) => {
  const cluster = await ReadCluster.start(3);
  const { machines, network } = cluster;
  const send = await cluster.connect(role === "leader" ? cluster.leader : cluster.followers[0]);
  // The requests follow each other so closely that periodic work hardly counts.
  using _latency = spyOn(network, "latencyMs").mockReturnValue(0.01);
  for (const machine of machines) machine.syncMsMax = 0.01;
  await cluster.run(send(command));
  let writes = 0;
  network.onSend = (from) => {
    if (from !== "client") writes++;
  };
  const turns = machines.map((machine) => spyOn(replicaOn(machine)!, "advance"));
  using timers = spyOn(SimulatedProcess.prototype, "timer");
  using callbacks = spyOn(SimulatedProcess.prototype, "endOfTurn");
  const repeat = async (): Promise<void> => {
    for (let i = 0; i < REQUESTS; i++) await send(command);
  };
  await cluster.run(repeat());
  const each = (total: number): number => Math.round(total / REQUESTS);
  const calls = (spies: readonly { mock: { calls: unknown[] } }[]): number =>
    each(spies.reduce((sum, { mock }) => sum + mock.calls.length, 0));
  expect({
    writes: each(writes),
    turns: calls(turns),
    callbacks: calls([callbacks]),
    timers: calls([timers]),
  }).toEqual(expected);
});
