/** MEMORY STATS, with those fields of Redis that have a meaning for a store on disk. They agree with INFO. */
import type { ClientResponse, NodeStatus } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { errorText } from "../../../redis/errors.ts";
import type { CommandRow } from "../commands/server-command.ts";
import { memoryPeakBytes } from "./info-text.ts";

export const MEMORY_STATS: CommandRow = {
  name: "stats",
  arity: 2,
  flags: [],
  tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
  summary: "Returns the memory use of the node, and the number of keys in its replicas.",
  followsWrites: true,
  run: async (context, _args, position) => {
    const { server } = context;
    const keys = (await server.keyCounts.latest()).reduce((sum, count) => sum + count.keys, 0);
    const reply = (_requestId: number, response: ClientResponse): void => {
      const writer = context.begin(position);
      if (response.kind !== "nodeStatus") writer.error(errorText(response));
      else writeStats(writer, response.status, memoryPeakBytes(server, response.status), keys);
      context.end(position);
    };
    server.handler.execute({ kind: "status", scope: "node" }, { reply }, 0, "forward");
  },
};

function writeStats(writer: RespWriter, { memory }: NodeStatus, peakBytes: number, keys: number): void {
  const { heapBytes, residentBytes } = memory;
  const integers = Object.entries({
    "peak.allocated": peakBytes,
    "total.allocated": heapBytes,
    "keys.count": keys,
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
