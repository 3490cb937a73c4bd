/** The servers of a subject, with their data in the directory of the benchmark. */

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { eventually } from "../../test/support/eventually.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { startKvrocks } from "../harness/peers.ts";
import { callRedis, type Servers } from "../harness/servers.ts";
import { untilCompacted } from "../harness/settling.ts";
import { peakMibOf } from "../harness/usage.ts";

export const SUBJECTS = ["ours", "baseline", "kvrocks"] as const;
export type Subject = (typeof SUBJECTS)[number];

/** One part for one subject. */
export interface Run {
  readonly subject: Subject;
  /** Is deleted afterwards. For most parts, it begins as a copy of the loaded data. */
  readonly directory: string;
  readonly keys: number;
  readonly valueBytes: number;
  /** The servers size themselves for this much memory. */
  readonly memoryMib: number;
  readonly seconds: number;
  readonly checkout: string | undefined;
}

/** The results of a run, by the names of their rows. */
export type Figures = Readonly<Record<string, number>>;

/** Starts one server or a new cluster, and waits until it answers reads. `flags` are for Flotilla. */
export async function startStore(run: Run, count = 1, flags: readonly string[] = []): Promise<Servers> {
  const { subject, directory, memoryMib, checkout } = run;
  // The default cache of 4 GiB would hold all the data.
  const kvrocks = { "rocksdb.block_cache_size": memoryMib >> 2, "rocksdb.write_options.sync": "no" };
  const options = { directory, flags, machineMib: memoryMib, ...(subject === "baseline" && { checkout }) };
  const store = await (subject === "kvrocks"
    ? startKvrocks(kvrocks, directory)
    : startFlotilla(count, options));
  await eventually(`${subject} answers reads`, () => callRedis(store.ports[0]!, ["TYPE", "ready"]));
  return store;
}

/** Starts one server on its existing data, and waits until it is idle. */
export async function startSettled(run: Run, flags?: readonly string[]): Promise<Servers> {
  const store = await startStore(run, 1, flags);
  await untilCompacted(store);
  return store;
}

/** Drops the tables from the page cache, and repeats that every second until the result is disposed of. */
export async function startDropping({ directory }: Servers): Promise<AsyncDisposable> {
  const dropper = new Worker(new URL("drop-tables.ts", import.meta.url), { workerData: directory });
  await once(dropper, "message");
  return dropper;
}

/** Drops the tables from the page cache once, so that the order of the subjects does not favor one. */
export async function dropTables(store: Servers): Promise<void> {
  await using _dropper = await startDropping(store);
}

export function peakMemory({ processes }: Servers): Figures {
  return { "peak resident memory, MiB": peakMibOf(...processes) };
}
