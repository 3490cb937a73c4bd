import { expect, test } from "bun:test";
import type { RequestHandler } from "../../protocol/client/request-handler.ts";
import { keyspaceId } from "../../protocol/ids.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { Router, type RouterDependencies } from "./router.ts";

test("requests that another node passes on wait for a keyspace that is new here, and keep their order", () => {
  const clock = new VirtualClock();
  const executed: [requestId: number, routing: string][] = [];
  const refused: number[] = [];
  let isKnown = false;
  const limits = { activeMax: 1, waitingMax: 1, waitMsMax: 1 };
  const deps: Partial<Record<keyof RouterDependencies, unknown>> = {
    shards: () => 8,
    access: { authorize: () => undefined },
    clock,
    newKeyspaceWaitMs: 1_000,
    forwarder: {
      execute: (_shard: number, ...[, , requestId, routing]: Parameters<RequestHandler["execute"]>) =>
        executed.push([requestId, routing]),
    },
    scanLimits: { gathers: limits, shardScans: limits },
    keyspaces: {
      refusal: () => (isKnown ? undefined : { kind: "error", error: "UNAVAILABLE", message: "not heard of" }),
      slotOf: () => undefined,
    },
  };
  const router = new Router(deps as unknown as RouterDependencies);
  const sink = { reply: (requestId: number) => refused.push(requestId) };
  const request: ClientRequest = {
    kind: "get",
    key: utf8("k"),
    consistency: "linearizable",
    keyspace: keyspaceId(7),
  };
  router.executeForPeer(request, sink, 1, "redirect");
  isKnown = true;
  router.executeForPeer(request, sink, 2, "redirect");
  clock.advance(50);
  router.executeForPeer(request, sink, 3, "redirect");
  expect(executed).toEqual([1, 2, 3].map((requestId) => [requestId, "redirect"]));
  expect(refused).toEqual([]);
});
