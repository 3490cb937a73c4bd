/** The servers of a subject, sized for a small machine, with their data in the directory of the benchmark. */

import { eventually } from "../../test/support/eventually.ts";
import { SMALL_MACHINE_MIB } from "../collections/bench-node.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { startKvrocks } from "../harness/peers.ts";
import { callRedis, type Servers } from "../harness/servers.ts";
import { peakMibOf } from "../harness/usage.ts";

export const SUBJECTS = ["ours", "baseline", "kvrocks"] as const;
export type Subject = (typeof SUBJECTS)[number];

/** One part for one subject. */
export interface Run {
  readonly subject: Subject;
  /** With `--keep`, it may hold the data of an earlier run. */
  readonly directory: string;
  readonly keys: number;
  readonly seconds: number;
  readonly checkout: string | undefined;
}

/** The results of a run, by the names of their rows. */
export type Figures = Readonly<Record<string, number>>;

/** The default cache of 4 GiB would hold all the data. */
const KVROCKS = { "rocksdb.block_cache_size": SMALL_MACHINE_MIB / 4, "rocksdb.write_options.sync": "no" };

/** Starts one server or a new cluster, and waits until it answers reads. */
export async function startStore({ subject, directory, checkout }: Run, count = 1): Promise<Servers> {
  const options = { directory, machineMib: SMALL_MACHINE_MIB, ...(subject === "baseline" && { checkout }) };
  const store = await (subject === "kvrocks"
    ? startKvrocks(KVROCKS, directory)
    : startFlotilla(count, options));
  await eventually(`${subject} answers reads`, () => callRedis(store.ports[0]!, ["TYPE", "ready"]));
  return store;
}

export function peakMemory({ processes }: Servers): Figures {
  return { "peak resident memory, MiB": peakMibOf(...processes) };
}
