/** Which figures stand in the README. After a change, `--print` makes the tables from saved results. */
import type { PartName } from "./parts.ts";

/** The peer's figure is the best of the sides whose names begin with that of the peer. */
export type Peer = "Redis" | "Kvrocks" | "etcd" | "baseline";

/**
 * `what` is the name of a row. For the part `latency`, it is a command and a percentile, with the prefix
 * "three nodes: " for the secured cluster.
 */
export const README_ROWS: readonly (readonly [part: PartName, what: string, peer: Peer])[] = [
  ["secured", "three nodes: SET, 50 clients", "Redis"],
  ["secured", "three nodes: GET, 50 clients", "Redis"],
  ["secured", "three nodes: SET, 50 clients, pipeline 16", "Redis"],
  ["secured", "three nodes: GET, 50 clients, pipeline 16", "Redis"],
  ["secured", "three nodes: HSET on 1 key, 50 clients", "Redis"],
  ["single", "BullMQ jobs, 50 at a time", "Redis"],
  ["single", "SET on 10000 keys, 50 clients", "Kvrocks"],
  ["single", "SET on 10000 keys, 1 client", "Kvrocks"],
  ["latency", "GET p99", "Kvrocks"],
  ["etcd", "three nodes: put, 64 clients", "etcd"],
  ["failover", "three nodes: silent leader, idle", "etcd"],
];
