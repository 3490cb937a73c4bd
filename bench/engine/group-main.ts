/** Runs one group of benchmarks on one engine, in its own process. Prints a line of JSON for each. */

import { type BunEngine, GROUPS, type Group, LOAD_GROUP } from "./benchmarks.ts";
import type { Contender, ContenderOptions } from "./contender.ts";
import { KeySet } from "./data.ts";
import { runLine, type Stage, sequence } from "./run-benchmark.ts";

/** The task of the process, as JSON in its only argument. */
export interface GroupTask extends ContenderOptions {
  readonly engine: BunEngine;
  readonly group: string;
  readonly directory: string;
  readonly num: number;
  readonly seed: number;
  /**
   * The benchmarks to print. The group that loads the store for others runs all its benchmarks, but prints
   * only these.
   */
  readonly ops: readonly string[];
}

if (import.meta.main) await main(JSON.parse(process.argv[2]!) as GroupTask);

async function main(task: GroupTask): Promise<void> {
  const group = GROUPS.find(({ name }) => name === task.group)!;
  const contender = await openContender(task);
  const stage: Stage = { ...task, contender, keys: keysOf(task, group) };
  for (const op of group.ops) {
    const told = task.ops.includes(op);
    if (!told && group.name !== LOAD_GROUP) continue;
    const figure = await runLine(stage, op);
    if (told) console.log(JSON.stringify(figure));
  }
  await contender.close();
}

/** Loads the code of one engine only, so that it does not share memory with the other. */
async function openContender(task: GroupTask): Promise<Contender> {
  if (task.engine === "flotilla") {
    const { openFlotilla } = await import("./flotilla.ts");
    return await openFlotilla(task.directory, task);
  }
  if (task.engine === "lmdb") {
    const { openLmdb } = await import("./lmdb.ts");
    return await openLmdb(task.directory, task.group.startsWith("sync-"));
  }
  const { openClassicLevel } = await import("./classic-level.ts");
  return await openClassicLevel(task.directory, task);
}

/** The keys in the store when the group starts. */
function keysOf(task: GroupTask, { store }: Group): KeySet {
  const keys = new KeySet(task.num);
  if (store === "loaded") {
    for (const op of GROUPS.find(({ name }) => name === LOAD_GROUP)!.ops) {
      keys.addAll(sequence(task, op), task.num);
    }
  }
  return keys;
}
