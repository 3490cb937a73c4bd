/** A node is killed under writes, and starts again. */
import { eventually } from "../../test/support/eventually.ts";
import type { Nodes } from "../harness/nodes.ts";
import { callRedis } from "../harness/servers.ts";
import { numbered } from "../load/redis-load.ts";
import { PATIENT, SteadyWrites } from "./steady-writes.ts";
import { dropTables, type Figures, peakMemory, type Run, startSettled } from "./store.ts";

export async function measureRestart(run: Run): Promise<Figures> {
  await using store = (await startSettled(run)) as Nodes;
  const node = store.processes[0]!;
  await dropTables(store);
  using client = await store.connect(PATIENT);
  const writes = new SteadyWrites(client, run);
  const before = await writes.alone("before");
  // The first phase has ended with all writes answered, so wait until new ones are in flight.
  const { count } = writes;
  const restart = await writes.during("restart", async () => {
    await eventually("the writes have begun", () => writes.count > count);
    await node.kill();
    await store.start(node);
    await eventually("the node answers reads", () => callRedis(node.port, ["TYPE", numbered("key:", 0)]));
  });
  const after = await writes.during("after", () => Bun.sleep(run.seconds * 1000));
  const figures = { ...before, ...restart, ...after, ...peakMemory(store) };
  await writes.verify(node);
  return figures;
}
