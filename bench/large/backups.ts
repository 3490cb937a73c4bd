/** A backup of a node that receives writes, and its restore into a new node. */
import { rmSync } from "node:fs";
import { temporaryDirectory } from "../harness/cleanup.ts";
import type { Nodes } from "../harness/nodes.ts";
import { directoryBytes, MIB, peakMibOf, resetPeakMemory } from "../harness/usage.ts";
import { PATIENT, SteadyWrites } from "./steady-writes.ts";
import { dropTables, type Figures, type Run, startSettled, startStore } from "./store.ts";

export async function measureBackup(
  run: Run,
  { restores }: { readonly restores: boolean },
): Promise<Figures> {
  using backups = temporaryDirectory(run.directory);
  await using source = (await startSettled(run)) as Nodes;
  const node = source.processes[0]!;
  await dropTables(source);
  using client = await source.connect(PATIENT);
  const writes = new SteadyWrites(client, run);
  const before = await writes.alone("before");
  const savedWrites = writes.count;
  resetPeakMemory(node);
  const command = source.measureCommand("backup", backups.path);
  const backup = {
    ...before,
    ...(await writes.during("backup", () => command)),
    "backup: size, MiB": directoryBytes(backups.path) / MIB,
    "backup: peak memory of the node, MiB": peakMibOf(node),
    "backup: peak memory of the command, MiB": (await command).peakMib,
  };
  if (!restores) return backup;

  await node.kill();
  rmSync(node.dataDirectory, { recursive: true });
  await using target = (await startStore(run)) as Nodes;
  const { seconds, peakMib } = await target.measureCommand("restore", backups.path);
  const restore = {
    "restore: time, s": seconds,
    "restore: peak memory of the node, MiB": peakMibOf(...target.processes),
    "restore: peak memory of the command, MiB": peakMib,
  };
  await writes.verify(target.processes[0]!, savedWrites);
  // A cluster refuses clients during a restore, so their latency is measured afterwards.
  using newClient = await target.connect(PATIENT);
  const after = await new SteadyWrites(newClient, run).during("after", () => Bun.sleep(run.seconds * 1000));
  return { ...backup, ...restore, ...after };
}
