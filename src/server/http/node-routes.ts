/** The logs of one node, which any node can fetch from it. */
import { shardId } from "../../../protocol/ids.ts";
import { refusalOf, refusalOfCommand, refusalOfKeyspace } from "../../security/request-rules.ts";
import { contentHeaders } from "./problem.ts";
import type { Route } from "./route.ts";
import { outputOf } from "./status-routes.ts";

const LOG_ENTRIES = 20;
const SLOWLOG_GET = "slowlog|get";
const EMPTY = new Uint8Array(0);

export const NODE_ROUTES: readonly Route[] = [
  {
    name: "getLog",
    method: "GET",
    path: "/v1/log",
    summary: `Show the last ${LOG_ENTRIES} entries of a replica's Raft log`,
    parameters: ["node", "shard", "redirect"],
    responses: { 200: outputOf("log") },
    async serve(exchange) {
      const { shard } = exchange.query;
      const request = {
        kind: "groupLog",
        shard: shard === undefined ? undefined : shardId(shard),
        limit: LOG_ENTRIES,
      } as const;
      exchange.authorize((permissions) => refusalOf(permissions, request, false, String));
      return exchange.json((await exchange.askNode(request, "groupLog")).log);
    },
  },
  {
    name: "getSlowCommands",
    method: "GET",
    path: "/v1/slow-commands",
    summary: "Show the newest entries of a node's slow log",
    parameters: ["node", "redirect"],
    responses: {
      200: {
        description: "The commands, newest first.",
        type: "application/json",
        schema: { type: "object" },
      },
    },
    async serve(exchange) {
      const { node = exchange.node.self } = exchange.query;
      exchange.authorize((permissions) => {
        if (!permissions.mayRun(SLOWLOG_GET)) return refusalOfCommand(SLOWLOG_GET);
        return permissions.hasAllKeyspaces ? undefined : refusalOfKeyspace("*");
      });
      const { value } = await exchange.askNode(
        { kind: "redisClients", node, subject: "slowCommands", name: EMPTY, content: EMPTY },
        "value",
      );
      return { status: 200, headers: contentHeaders("application/json"), body: exchange.bodies.send(value!) };
    },
  },
];
