/** What the parts of the leaderless mode share on a node. `leaderless-host.ts` builds it. */

import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import type { ErrorResponse, QuorumSettings } from "../../protocol/messages.ts";
import type { Clock, Log } from "../env/env.ts";
import type { BackgroundWork } from "../time/background-work.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import type { Timestamp } from "./core/version.ts";
import type { RecordStore } from "./record-store.ts";
import type { ReplicaMessage } from "./replica-messages.ts";

export interface LeaderlessContext {
  readonly self: NodeId;
  readonly clock: Clock;
  /** Its jobs end when the host stops. */
  readonly background: BackgroundWork;
  readonly log: Log;
  /** Logs an unexpected exception and returns the response to its request. Throws if the node must stop. */
  readonly failureResponse: (error: unknown) => ErrorResponse;
  readonly store: RecordStore;
  /** The replicas of a shard by this node's newest knowledge; `undefined`: it holds none of it. */
  readonly setsOf: (shard: ShardId) => QuorumSets | undefined;
  /** Whether the shard may lack records that this node has acknowledged; see `refill.ts`. */
  readonly isRefilling: (shard: ShardId) => boolean;
  /** Whether this node may take part in the shard's repairs: it is not refilling, and can scan the shard. */
  readonly isComplete: (shard: ShardId) => boolean;
  readonly settingsOf: (keyspace: KeyspaceId) => QuorumSettings | undefined;
  /** Whether messages to the node have a chance now. */
  readonly isReachable: (node: NodeId) => boolean;
  /**
   * The timestamp of a new change of a key, above that of its latest one. `noTime`: the time is not known
   * yet; `tooLate`: it would be above `limit`, so its client may have given it up and gone on.
   */
  readonly nextTimestamp: (latest: Timestamp, limit?: Timestamp) => Timestamp | "noTime" | "tooLate";
  /** Whether a change with this timestamp may leave the node before it is durable here. */
  readonly isReserved: (timestamp: Timestamp) => boolean;
  /**
   * Lets later timestamps of this node be higher than one from another node. False: that is far in the
   * future, so a clock is wrong.
   */
  readonly observe: (timestamp: Timestamp) => boolean;
  /** Sends a message with others of this turn. It may get lost. */
  readonly send: (node: NodeId, message: ReplicaMessage) => void;
  /** Sends an answer with `isIncomplete`, or a refusal while the cluster does not support that. */
  readonly sendIncomplete: (node: NodeId, answer: ReplicaMessage) => void;
  /** Remembers that a node may lack the record of a key, until it was sent. */
  readonly hint: (
    node: NodeId,
    place: { readonly shard: ShardId; readonly keyspace: KeyspaceId; readonly key: Uint8Array },
  ) => void;
}
