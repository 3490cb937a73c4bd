export interface Workload {
  readonly name: string;
  /** The program in this directory. Default: `<name>.ts`. */
  readonly file?: string;
  readonly summary: string;
  /** Whether the workload only computes, without servers, files or turns of the event loop. */
  readonly isSynchronous?: true;
}

/** No name may match that of a microbenchmark, because the same argument selects those. */
export const WORKLOADS: readonly Workload[] = [
  { name: "headline", summary: "the published tables: three secured nodes, one node, etcd and latency" },
  { name: "cost", summary: "CPU time of lone, concurrent and pipelined requests, beside the best release" },
  {
    name: "commands",
    summary: "CPU time of every command and interface, at several sizes, beside Redis 8.8",
  },
  { name: "compare", summary: "rates and CPU times beside Redis, Kvrocks, etcd and embedded engines" },
  { name: "latency", summary: "latency at a fixed rate, beside Kvrocks and Redis" },
  { name: "rebuild", summary: "a leader with a damaged table finds it and rebuilds itself, under load" },
  { name: "backup", summary: "backup, restore, export and import" },
  { name: "cache", summary: "hit ratio, writes and disk space of a keyspace with a size limit" },
  { name: "collections", summary: "large hashes, lists, sets, sorted sets and streams" },
  { name: "compaction", isSynchronous: true, summary: "write, space and read amplification, simulated" },
  { name: "engine", summary: "db_bench's benchmarks on the storage engine, LevelDB, LMDB and RocksDB" },
  { name: "gossip", isSynchronous: true, summary: "traffic and speed of gossip, simulated" },
  { name: "groups", summary: "a join, failovers and splits of one large Raft group" },
  { name: "idle-groups", file: "idle.ts", summary: "CPU time and memory of idle Raft groups" },
  { name: "import-follow", file: "follow.ts", summary: "lag and cut-over of import and export --follow" },
  { name: "indexes", summary: "the CPU time of writes and searches beside many search indexes" },
  { name: "large", summary: "data larger than memory: reads, loads, restarts, new replicas and backups" },
  {
    name: "large-steps",
    summary: "time and memory of the largest commands, transactions and scripts, beside Redis",
  },
  { name: "leaderless", summary: "requests, node failures and repairs in leaderless keyspaces" },
  { name: "load", summary: "the load of flotilla bench on a running Flotilla, Redis or etcd" },
  { name: "memory", summary: "peak memory of nodes while many clients use as much as they can" },
  { name: "network", summary: "round trips, bytes and bulk transfers on slow links, beside etcd" },
  {
    name: "overload",
    summary: "saturated nodes: rates, errors and the waits of light clients, beside Redis",
  },
  { name: "pipelines", summary: "pipelines of MSET, MGET and DEL on one Raft group and on eight" },
  {
    name: "placement",
    isSynchronous: true,
    summary: "the balance of replicas, and how many of them move, computed",
  },
  { name: "queues", summary: "Sidekiq, Celery and RQ under faults, and the cost of redelivery" },
  { name: "scale", summary: "throughput of nine slowed-down nodes beside three" },
  { name: "scrub", summary: "the rate and p99 with and without a background scrub" },
  { name: "search", summary: "text, tag, range and vector queries, beside PostgreSQL with pgvector" },
  { name: "security", summary: "the cost of TLS and of permission checks" },
  { name: "soak", summary: "whether memory, disk space, open files and p99 level off" },
  {
    name: "vectors",
    summary: "loads and searches of synthetic vectors, beside the vector sets of Redis 8.8",
  },
  { name: "watch", summary: "conditional transactions and watches, beside etcd" },
];
