import type { ReplySink, RequestHandler } from "../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ClientRequest } from "../../../protocol/messages.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import type { Clock, Connection, Log } from "../../env/env.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import type { Access } from "../../net/access.ts";
import type { ServerLimits } from "../../net/limits.ts";
import type { ServerConnection } from "../../net/server-connection.ts";
import type { WriteGate } from "../../net/write-gate.ts";
import type { RequestSampler } from "../activity/request-sampler.ts";
import type { RedisPreset } from "../redis/connection/redis-connection.ts";

/** What the HTTP API needs from its node. */
export interface HttpDependencies {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Log;
  readonly handler: RequestHandler;
  /** Executes a request on a given node, which may be this one, without checking permissions. */
  readonly askNode: (node: NodeId, request: ClientRequest, sink: ReplySink) => void;
  /** The members of the cluster; none while the node starts. */
  readonly members: () => readonly NodeId[];
  /** How long to wait for a member's figures. */
  readonly statusTimeoutMs: number;
  readonly sampler: RequestSampler;
  readonly access: Access;
  readonly requiresTls: () => boolean;
  readonly limits: ServerLimits;
  readonly memory: MemoryAccount;
  readonly writes: WriteGate;
  readonly stepLimits: () => StepLimits;
  readonly version: string;
  /** The names that the `Host` header may have, besides `localhost` and IP addresses. */
  readonly hostNames: readonly string[];
  /** Whether a request without `?redirect=` is redirected to the leader. */
  readonly redirects: boolean;
  /** `scheme://host:port` of another node; `undefined`: clients cannot be redirected there. */
  readonly originOf: (node: NodeId) => string | undefined;
  /** Serves the Redis protocol on a connection. */
  readonly serveRedis: (connection: Connection, preset: RedisPreset) => ServerConnection;
  readonly readiness: () => { readonly isReady: boolean; readonly reason: string };
  /** `undefined` while the node starts. */
  readonly metrics: () => Promise<{ readonly contentType: string; readonly text: string } | undefined>;
}
