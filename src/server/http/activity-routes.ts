/**
 * The recent activity of the cluster. The node that receives a request asks all members, and adds up their
 * answers.
 */
import type { Activity } from "../../../protocol/messages.ts";
import { type Busiest, type ClusterBusiest, clusterBusiest } from "../../health/busiest.ts";
import {
  type AgedReading,
  type ClusterHistory,
  clusterHistory,
  type MissingNode,
} from "../../health/request-history.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { refusalOfCommand } from "../../security/request-rules.ts";
import { askMembers } from "../activity/ask-members.ts";
import { mayListKeys, maySee } from "../activity/node-busiest.ts";
import type { Exchange } from "./exchange.ts";
import { Problem } from "./problem.ts";
import type { Route } from "./route.ts";

const JSON_OBJECT = { type: "application/json", schema: { type: "object" } } as const;
const MISSING = "`missing` lists the nodes that did not answer.";

export const ACTIVITY_ROUTES: readonly Route[] = [
  {
    name: "getHistory",
    method: "GET",
    path: "/v1/history",
    summary: "Show the request rates and latencies of the last hour",
    parameters: ["redirect"],
    responses: {
      200: {
        ...JSON_OBJECT,
        description:
          "`steps`, oldest first: `reads`, `writes` and `errors` per second in the 5 seconds that ended `ageMs` ago, and the highest p99 " +
          `latencies \`readMs\` and \`writeMs\`. A step with \`isPartial\` lacks the figures of a node. ${MISSING}`,
      },
    },
    async serve(exchange) {
      const { answers, missing } = await askAll<readonly AgedReading[]>(exchange, "history");
      return exchange.json({ steps: clusterHistory(answers), missing } satisfies ClusterHistory);
    },
  },
  {
    name: "getBusiest",
    method: "GET",
    path: "/v1/busiest",
    summary: "Show the busiest keys and commands of the last minute",
    parameters: ["redirect"],
    responses: {
      200: {
        ...JSON_OBJECT,
        description:
          "`commands` and `keys`, busiest first, with the estimated number of `requests` and its `variance`. A key with a `hash` is " +
          `truncated. A user sees only keys that they may read, and none without the permission \`scan\` (\`mayListKeys\`). ${MISSING}`,
      },
    },
    async serve(exchange) {
      const { answers, missing } = await askAll<Busiest>(exchange, "busiest");
      const permissions = exchange.caller && exchange.node.access.permissionsOf(exchange.caller.user);
      const { commands, keys } = clusterBusiest(answers);
      return exchange.json({
        commands,
        // Each node has applied the permissions already, but one of them may not know their latest change.
        keys: keys.filter(({ keyspace, key, hash }) =>
          maySee(permissions, keyspace, bytesFromJson(key)!, hash !== undefined),
        ),
        mayListKeys: mayListKeys(permissions),
        missing,
      } satisfies ClusterBusiest);
    },
  },
];

/** Authorizes the client, and collects the answers that arrive in time. Rejects with `Problem`. */
async function askAll<Answer>(
  exchange: Exchange,
  subject: Activity["subject"],
): Promise<{ readonly answers: readonly Answer[]; readonly missing: readonly MissingNode[] }> {
  exchange.authorize((permissions) => (permissions.mayRun("info") ? undefined : refusalOfCommand("info")));
  const members = exchange.node.members();
  if (members.length === 0) throw new Problem("UNAVAILABLE", "this node is starting; try again");
  const request = { kind: "activity", subject, user: exchange.caller?.user } as const;
  const { values, missing } = await askMembers(exchange.node, members, request);
  return { answers: values.map((value) => JSON.parse(fromUtf8(value))), missing };
}
