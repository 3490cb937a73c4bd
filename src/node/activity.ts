import type { Caller } from "../../protocol/client/request-context.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { KeyPrefix } from "../../protocol/client/status-messages.ts";
import type { Activity, ClientResponse, NodeStatus } from "../../protocol/messages.ts";
import { bytesOfName, utf8 } from "../lib/bytes.ts";
import { clientLoad } from "../server/activity/client-load.ts";
import { keyPrefixes } from "../server/activity/key-prefixes.ts";
import { maySee, nodeBusiest } from "../server/activity/node-busiest.ts";
import type { Sample } from "../server/activity/request-sampler.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

/** Returns this node's part of the console's charts or of its busiest keys. */
export function answerActivity(
  { access, env, history, server }: Services,
  keyspaces: Components["keyspaces"],
  { subject, user }: Activity,
): ClientResponse {
  const permissions = user === undefined ? undefined : access.permissionsOf(user);
  const answer =
    subject === "history"
      ? history.readings(env.clock.nowMs())
      : nodeBusiest(server.sampler.samples, permissions, (keyspace) => keyspaces.nameOf(keyspace));
  return { kind: "value", value: utf8(JSON.stringify(answer)), ageMs: 0 };
}

/**
 * Returns what only the status of the cluster says about this node. It is computed from thousands of samples,
 * which would be too slow for INFO. `steps` are the samples of the coordinator.
 */
export function recentLoad(
  { config, server }: Services,
  keyspaces: Components["keyspaces"],
  steps: readonly Sample[],
): Pick<NodeStatus, "clients" | "stepPrefixes"> {
  const stepPrefixes = keyPrefixes(steps, (keyspace) => keyspaces.nameOf(keyspace));
  return {
    clients: {
      ...clientLoad(server.sampler.samples),
      redirects: config.redirect === "moved",
      sentinelNamesLeader: config.sentinelMaster === "leader",
    },
    ...(stepPrefixes.length > 0 && { stepPrefixes }),
  };
}

type PrefixAccess = Pick<Services["access"], "areUsersKnown" | "isOpen" | "permissionsOf">;

/**
 * Whether the caller may see all keys with the prefix. A node that has just joined answers before it knows
 * the users, and then shows none.
 */
export function maySeePrefix(
  access: PrefixAccess,
  caller: Caller | undefined,
  { keyspace, prefix }: Pick<KeyPrefix, "keyspace" | "prefix">,
): boolean {
  if (!access.areUsersKnown) return false;
  if (caller === undefined) return access.isOpen;
  return maySee(access.permissionsOf(caller.user), keyspace, bytesOfName(prefix), true);
}

/**
 * Wraps the sink for the status of the cluster, so that it gets only the prefixes that the caller may see.
 */
export function withVisiblePrefixes(
  access: PrefixAccess,
  caller: Caller | undefined,
  sink: ReplySink,
): ReplySink {
  const isVisible = (prefix: KeyPrefix): boolean => maySeePrefix(access, caller, prefix);
  const filtered = ({ stepPrefixes, ...rest }: NodeStatus): NodeStatus =>
    stepPrefixes?.some(isVisible) ? { ...rest, stepPrefixes: stepPrefixes.filter(isVisible) } : rest;
  return {
    reply(requestId, response) {
      if (response.kind !== "clusterStatus") return sink.reply(requestId, response);
      const nodes = response.status.nodes.map((node) => ({
        ...node,
        status: node.status && filtered(node.status),
      }));
      sink.reply(requestId, { ...response, status: { ...response.status, nodes } });
    },
  };
}
