/** The command that repairs leaderless keyspaces. */

import { counted } from "../../lib/counted.ts";
import type { Command } from "../command.ts";
import { textReply } from "../reply.ts";
import { bytesOf, shardOf } from "./arguments.ts";

/** Progress is printed at most this often. */
const PROGRESS_EVERY_MS = 2_000;

export const REPAIR_COMMAND: Command = {
  name: "repair",
  arguments: [],
  options: [{ flags: "--shard <number>", summary: "repair only this shard; default: all shards" }],
  summary: "synchronize replicas of leaderless keyspaces",
  details: [
    "Nodes do this by themselves every 30 seconds. The command waits until a new",
    "repair has reached all replicas. The exit code is 1 if a replica could not",
    "be reached.",
  ],
  examples: ["repair", "repair --shard 3"],
  takesKeys: false,
  plan: (_, options) => {
    const shard = bytesOf(options.shard);
    const only = shard === undefined ? undefined : shardOf(shard);
    return async ({ client, warn }) => {
      const startedMs = performance.now();
      let saidMs = startedMs;
      const { incomplete, repaired } = await client.repair({
        ...(only === undefined ? {} : { shard: only }),
        onProgress: (done, shards) => {
          const nowMs = performance.now();
          if (done === shards || nowMs < saidMs + PROGRESS_EVERY_MS) return;
          saidMs = nowMs;
          const leftS = Math.ceil(((nowMs - startedMs) * (shards - done)) / done / 1000);
          warn(`${done} of ${counted(shards, "shard")} repaired; about ${leftS} s left`);
        },
      });
      const all = repaired.length + incomplete.length;
      const text =
        incomplete.length === 0
          ? `repaired ${counted(all, "shard")}: all replicas are equal`
          : `repaired ${repaired.length} of ${counted(all, "shard")}; not all replicas can be reached of shard ${incomplete.join(", ")}`;
      return textReply(incomplete.length === 0, text, { repaired, incomplete });
    };
  },
};
