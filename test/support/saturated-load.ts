import type { EventLoopLoad } from "../../protocol/client/status-messages.ts";

/** The load of a leader that has run scripts for most of the last minute. */
export const SATURATED_LOAD: EventLoopLoad = {
  busyShare: 0.95,
  saturatedShare: 0.8,
  work: { peers: 0.05, writes: 0.7, reads: 0, other: 0.2 },
  waitMs: { p50: 300, p99: 4200 },
  backlog: 380,
  backlogAgeMs: 5100,
};
