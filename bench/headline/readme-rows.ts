/**
 * The names of the rows that stand in the README, by their headings. Each kind of load at which a peer beats
 * Flotilla must have a row. The tail latencies of three nodes have none, because their ratios reverse between
 * runs. After a change, `--print` makes the tables from saved results.
 */
export const README_ROWS: Readonly<Record<string, readonly string[]>> = {
  "Three nodes, with a user and TLS": [
    "three nodes: SET, 50 clients",
    "three nodes: GET, 50 clients",
    "three nodes: GET, 50 clients, pipeline 16",
    "three nodes: HSET on 1 key, 50 clients",
    "three nodes: BullMQ jobs, 50 at a time",
    "three nodes: CPU time of all servers",
    "three nodes: peak memory of a server",
  ],
  "Three nodes, binary protocols without TLS": [
    "three nodes: put, 64 clients",
    "three nodes: kill -9 of the leader",
    "three nodes: silent leader, idle",
  ],
  "One node": [
    "SET on 10000 keys, 1 client",
    "SET on 10000 keys, 50 clients, pipeline 16",
    "HSET on 10000 keys, 50 clients",
    "HGETALL on 1 key, 50 clients",
    "BullMQ jobs, 50 at a time",
    "GET latency, p99",
    "peak memory of a server",
  ],
};
