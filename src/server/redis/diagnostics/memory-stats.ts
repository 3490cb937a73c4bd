/** MEMORY STATS, with those fields of Redis that have a meaning for a store on disk. They agree with INFO. */
import { LOADING } from "../../../redis/errors.ts";
import type { Reply } from "../../../redis/reply.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { ServerContext } from "../context.ts";
import type { DatabaseCount } from "./database-counts.ts";
import { memoryPeakBytes } from "./info-text.ts";

export const MEMORY_STATS: CommandRow = {
  name: "stats",
  arity: 2,
  flags: [],
  tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
  summary: "Returns the memory use of the node, and the number of keys in its replicas.",
  differences: [
    "The reply has only the fields `peak.allocated`, `total.allocated`, `keys.count`, " +
      "`fragmentation.bytes`, `peak.percentage` and `fragmentation`.",
  ],
  run: async (context, _args, position) => {
    const databases = await context.server.keyCounts.latest();
    writeStats(context.begin(position), context.server, databases);
    context.end(position);
  },
  answer: (server, _args, reply) => writeStats(reply, server, server.keyCounts.cached),
};

function writeStats(writer: Reply, server: ServerContext, databases: readonly DatabaseCount[]): void {
  const memory = server.ownStatus()?.memoryUse();
  if (memory === undefined) {
    writer.error(LOADING);
    return;
  }
  const peakBytes = memoryPeakBytes(server, memory);
  const { heapBytes, residentBytes } = memory;
  const integers = Object.entries({
    "peak.allocated": peakBytes,
    "total.allocated": heapBytes,
    "keys.count": databases.reduce((sum, { keys }) => sum + keys, 0),
    "fragmentation.bytes": residentBytes - heapBytes,
  });
  const doubles = Object.entries({
    "peak.percentage": (100 * heapBytes) / peakBytes,
    fragmentation: residentBytes / Math.max(1, heapBytes),
  });
  writer.mapHeader(integers.length + doubles.length);
  for (const [name, value] of integers) {
    writer.text(name);
    writer.integer(value);
  }
  for (const [name, value] of doubles) {
    writer.text(name);
    writer.double(value);
  }
}
