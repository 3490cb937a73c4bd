import type { NodeStatus } from "../../protocol/messages.ts";

/** The reports in the status of a node that has nothing to do. */
export const IDLE_NODE = {
  readiness: { isReady: true, reason: "ready" },
  eventLoop: { busyShare: 0, saturatedShare: 0, work: {}, waitMs: null, backlog: 0, backlogAgeMs: 0 },
  scrub: { intervalMs: 0 },
  engines: [],
  memory: { residentBytes: 8, heapBytes: 4, account: { maxBytes: 1024, uses: {}, waiting: 0 } },
  access: { users: 1, isOpen: false, isExposed: false, requires: [] },
  clock: { aheadMs: 0, isWrong: false, jumps: 0 },
  keyspaces: { version: 0, shards: 1, usage: [] },
  settings: {},
} satisfies Partial<NodeStatus>;
