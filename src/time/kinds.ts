/** The kinds of work that share the time of the event loop. Metrics and `status` show these names. */
export const WORK = {
  /** Raft's messages, pings and forwarded requests. This work never waits. */
  peers: 0,
  /** Parsing and starting the requests of connections that have sent only a few. */
  requests: 1,
  /** The same for connections with long pipelines or large requests. */
  pipelines: 2,
  /** Starting TLS handshakes. */
  handshakes: 3,
  /** Passing published messages to subscribers. */
  messages: 4,
  /** Executing writes, scripts and transactions, on a leader or on the coordinator. */
  writes: 5,
  /** Executing reads and scans. */
  reads: 6,
  /** Applying committed entries. */
  applying: 7,
  /** Writing to sockets. */
  replies: 8,
  /** Watches, backups, repair, counting keys and similar work that runs in steps. */
  background: 9,
} as const;

export type WorkName = keyof typeof WORK;
export type WorkKind = (typeof WORK)[WorkName];

/** In the order of their numbers. */
export const WORK_NAMES = Object.keys(WORK) as readonly WorkName[];
