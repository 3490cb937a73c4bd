/**
 * A second node receives a snapshot of all data, while the first one takes writes.
 *
 * The receiver is a learner, so the sender can commit writes while the receiver is down. A voter would need a
 * third node for that, and disk space for a third copy. Both kinds of replica receive a snapshot in the same
 * way.
 */
import type { GroupLogStatus } from "../../protocol/client/status-messages.ts";
import type { Client } from "../../src/client/client.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import type { Nodes } from "../harness/nodes.ts";
import { flagsOf } from "../harness/programs.ts";
import { redisClient } from "../harness/servers.ts";
import { patiently, untilCaughtUp, untilCompacted } from "../harness/settling.ts";
import { concurrently } from "../harness/timing.ts";
import { MIB, peakMibOf, resetPeakMemory, writtenBytesOf } from "../harness/usage.ts";
import { valueAt } from "../load/payloads.ts";
import { PATIENT, SteadyWrites } from "./steady-writes.ts";
import { dropTables, type Figures, type Run, startSettled } from "./store.ts";

/** The shortest history, so that a replica soon needs a snapshot, and the highest limit on moves. */
const FLAGS = flagsOf({ "history-mib": 128, "move-mib-per-second": 65_536 });
/** The lagging replica has this key, and misses its deletion. */
const DELETED_KEY = "deleted";
/** Group 0 is the system group. */
const INSTALLED = /installed a snapshot group=1 /;
const POLL_MS = 100;

interface Pair {
  readonly store: Nodes;
  readonly client: Client;
  readonly writes: SteadyWrites;
}

export async function measureReplica(run: Run, { lags }: { readonly lags: boolean }): Promise<Figures> {
  await using store = (await startSettled(run, FLAGS)) as Nodes;
  using client = await store.connect(PATIENT);
  await client.setAutoSplit(false);
  await client.setReplicas(1);
  const [sender, receiver] = [store.processes[0]!, await store.join()];
  const writes = new SteadyWrites(client, run);
  const pair = { store, client, writes };
  const before = await writes.alone("before");
  const fresh = await measureTransfer(pair, "new replica", () => client.addReplica(receiver.id));
  if (!lags) return { ...before, ...fresh };

  await client.put(DELETED_KEY, "old");
  await untilCaughtUp(client);
  await receiver.kill("SIGTERM");
  const senderLog = (): Promise<GroupLogStatus> => client.groupLog({ shard: 0, address: sender.address });
  const { lastIndex } = await senderLog();
  await writes.during("outage", () => Bun.sleep(run.seconds * 1000));
  // Overwrites of one key fill the log, and leave the size of the replica unchanged.
  await patiently("the sender's log lacks entries that the receiver needs", async () => {
    await concurrently(4, (index) => client.put(DELETED_KEY, valueAt(index, MIB)));
    return (await senderLog()).firstIndex > lastIndex + 1;
  });
  await client.delete(DELETED_KEY);
  await untilCompacted({ processes: [sender] });
  const lagging = await measureTransfer(pair, "lagging replica", () => store.start(receiver));
  return { ...before, ...fresh, ...lagging };
}

/** Measures from the call of `begin` until the receiver has installed a snapshot and has caught up. */
async function measureTransfer(pair: Pair, phase: string, begin: () => Promise<unknown>): Promise<Figures> {
  const { store, client, writes } = pair;
  const [sender, receiver] = store.processes as [NodeProcess, NodeProcess];
  const lastInstall = (): string | undefined => receiver.lines.findLast((line) => INSTALLED.test(line));
  const earlierInstall = lastInstall();
  const { storage } = await client.status({ scope: "node", address: sender.address });
  const sizeBytes = storage.tableBytes + storage.memtableBytes;
  await dropTables(store);
  resetPeakMemory(sender);
  const during = await writes.during(phase, () =>
    Promise.all([begin(), untilCurrent(client, sender, receiver)]),
  );
  await untilCaughtUp(client);
  // The compactions that a transfer leaves behind belong to its cost.
  await untilCompacted(store);
  if (lastInstall() === earlierInstall) throw new Error(`the ${phase} has caught up without a snapshot`);
  const figures = {
    ...during,
    [`${phase}: size, MiB`]: sizeBytes / MIB,
    [`${phase}: MiB/s`]: sizeBytes / MIB / during[`${phase}: time, s`]!,
    [`${phase}: bytes that the receiver wrote, per byte of size`]: writtenBytesOf(receiver)! / sizeBytes,
    [`${phase}: peak memory of the sender, MiB`]: peakMibOf(sender),
    [`${phase}: peak memory of the receiver, MiB`]: peakMibOf(receiver),
  };
  await verifyReceiver(writes, receiver);
  return figures;
}

/** Waits until the receiver has applied what the sender had committed a moment earlier. */
async function untilCurrent(client: Client, sender: NodeProcess, receiver: NodeProcess): Promise<void> {
  const indexOf = async ({ address }: NodeProcess): Promise<number | undefined> =>
    (await client.status({ scope: "node", address })).shards.find(({ shard }) => shard === 0)?.appliedIndex;
  await patiently("the receiver has caught up", async () => {
    const target = (await indexOf(sender))!;
    await Bun.sleep(POLL_MS);
    return ((await indexOf(receiver)) ?? 0) >= target;
  });
}

/** After READONLY, a replica that has caught up answers from its own data. */
async function verifyReceiver(writes: SteadyWrites, receiver: NodeProcess): Promise<void> {
  await writes.verify(receiver);
  using reader = redisClient(receiver.port);
  await reader.send("READONLY", []);
  if (await reader.exists(DELETED_KEY)) throw new Error("the receiver still has a deleted key");
}
