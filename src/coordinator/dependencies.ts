import type { ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";
import type { CommandRunner } from "../data/command-runner.ts";
import type { Env } from "../env/env.ts";
import type { BacklogLimits } from "../memory/memory-shares.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import { BacklogMeter } from "./backlog-meter.ts";

/** What the coordinator needs from its node. */
export interface CoordinatorDependencies {
  readonly env: Pick<Env, "clock" | "log" | "random">;
  readonly host: Pick<ReplicaHost, "replicaOf" | "time" | "work" | "disk" | "runningMs">;
  /** The number of shards. */
  readonly shards: () => number;
  /** That of the cluster, which each recovery raises. */
  readonly epoch: () => number;
  /** The shards of a group, as far as this node knows. It may have split since. */
  readonly groupOf: (shard: ShardId) => ShardRange;
  /** Sends a request to the leader of its shard, and retries it for a while if the leader changes. */
  readonly send: (request: ParticipantRequest, sink: ReplySink) => void;
  readonly runner: CommandRunner;
  readonly stepLimits: () => StepLimits;
  /** Whether all nodes can store and finish the commit of a step above `LOWEST_LIMITS`, and all types. */
  readonly hasLevel10: () => boolean;
  readonly timings: {
    /** After this long without a response from a group, the requests that do not need it go ahead. */
    readonly silentMs: number;
    /** How long a request may wait for such a group, and how long a single step may fetch keys. */
    readonly waitMs: number;
  };
  readonly waitingRequestsMax: number;
  readonly backlog: BacklogLimits;
  /** Counts a step that a full keyspace has refused. */
  readonly refused: (keyspace: KeyspaceId | undefined) => void;
  /** Keeps the keys of a few committed requests, for `doctor`. */
  readonly sampler: {
    isDue(): boolean;
    /** Copies the keys. */
    record(keyspace: KeyspaceId | undefined, keys: readonly Uint8Array[]): void;
    tick(nowMs: number): void;
  };
  /** The node must stop. */
  readonly fail: (error: Error) => void;
}

/** How many bytes a step may fetch. It reads more than it writes, as ZINTERSTORE does. */
export function fetchedBytesMax({ backlog, stepLimits }: CoordinatorDependencies): number {
  return Math.max(backlog.queuedBytesMax, 4 * stepLimits().stepBytesMax);
}

/** Counters since the start of the node, and the backlog of the last minute. */
export class CoordinatorStats {
  /** The committed batches, and their steps. */
  batches = 0;
  steps = 0;
  /** How often batches have fetched from their participants, and have run a request. */
  rounds = 0;
  runs = 0;
  /** The batches that have ended without a commit. */
  aborts = 0;
  readonly backlog = new BacklogMeter();
}
