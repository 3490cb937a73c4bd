/**
 * The results of `flotilla status`, `keyspace list` and `explain`, as `--json` prints them, and the console's
 * overview.
 */

import { defaultKeyspace } from "../../../protocol/client/keyspaces.ts";
import { locateSlot } from "../../../protocol/client/slot-location.ts";
import { defaultOptionsOf } from "../../../protocol/client/topology.ts";
import { ASK_TOPOLOGY } from "../../../protocol/messages.ts";
import { slotOf, slotOfKeyspace } from "../../../protocol/slots.ts";
import { overviewOf } from "../../health/overview.ts";
import { type Content, REDIRECTED, type Route } from "./route.ts";

export const STATUS_ROUTES: readonly Route[] = [
  {
    name: "getStatus",
    method: "GET",
    path: "/v1/status",
    summary: "Show nodes, shards, leaders and lag",
    parameters: ["redirect"],
    responses: { 200: outputOf("status") },
    async serve(exchange) {
      const { status } = await exchange.execute({ kind: "status", scope: "cluster" }, "clusterStatus");
      return exchange.json(status);
    },
  },
  {
    name: "getOverview",
    method: "GET",
    path: "/v1/overview",
    summary: "Check the cluster, and show its status by Raft group",
    parameters: ["redirect"],
    responses: {
      200: {
        description:
          "The output of `flotilla doctor --json`, and a `status` with one row per Raft group and without the `shards` of nodes.",
        type: "application/json",
        schema: { type: "object" },
      },
    },
    async serve(exchange) {
      const { self, originOf, clock } = exchange.node;
      const { status } = await exchange.execute({ kind: "status", scope: "cluster" }, "clusterStatus");
      return exchange.json(overviewOf(status, self, originOf, clock.wallMs()));
    },
  },
  {
    name: "listKeyspaces",
    method: "GET",
    path: "/v1/keyspaces",
    summary: "List the keyspaces",
    parameters: ["consistency", "redirect"],
    responses: { 200: outputOf("keyspace list") },
    async serve(exchange) {
      const { consistency = "linearizable" } = exchange.query;
      const { keyspaces } = await exchange.execute(
        { kind: "listKeyspaces", consistency, forwarded: false },
        "keyspaces",
      );
      const { topology } = await exchange.execute({ ...ASK_TOPOLOGY }, "topology");
      return exchange.json({ keyspaces: [defaultKeyspace(defaultOptionsOf(topology)), ...keyspaces] });
    },
  },
  {
    name: "explainKey",
    method: "GET",
    path: "/v1/explain/{key}",
    summary: "Show where a key is stored",
    parameters: ["key", "keyspace", "consistency", "redirect"],
    responses: { 200: outputOf("explain"), 307: REDIRECTED },
    problems: [404],
    async serve(exchange) {
      const key = exchange.query.key!;
      const { consistency = "linearizable" } = exchange.query;
      const keyspace = await exchange.keyspace();
      const { explanation } = await exchange.execute(
        { kind: "explain", key, consistency, keyspace: keyspace?.id },
        "explanation",
      );
      const { topology } = await exchange.execute({ ...ASK_TOPOLOGY }, "topology");
      const slot = keyspace?.colocated ? slotOfKeyspace(keyspace.id) : slotOf(key);
      return exchange.json({ ...locateSlot(topology, slot), ...explanation });
    },
  },
];

export function outputOf(command: string): Content {
  return {
    description: `The output of \`flotilla ${command} --json\`.`,
    type: "application/json",
    schema: { type: "object" },
  };
}
