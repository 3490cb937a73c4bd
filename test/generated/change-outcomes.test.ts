/**
 * A request that may have changed the cluster is never reported as not done. The cases come from the table of
 * requests.
 */
import { describe, expect, test } from "bun:test";
import { PARTICIPANT_REQUESTS } from "../../protocol/client/participant-requests.ts";
import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import { keyspaceId, nodeId } from "../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { failureText } from "../../src/cli/failure.ts";
import { BOOLEAN } from "../../src/client/answers.ts";
import { Client } from "../../src/client/cluster-client.ts";
import type { FlotillaError } from "../../src/client/errors.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { DEFAULT_SERVER_LIMITS } from "../../src/net/limits.ts";
import { ForwardTable } from "../../src/peers/forward-table.ts";
import { type Behaviour, errorResponse } from "../support/client/fake-cluster.ts";
import { connected, failureOf } from "../support/client/test-client.ts";
import { requestSamples } from "./request-samples.ts";

/** The administrative requests that leave the cluster as it is. Every other kind counts as a change. */
const QUERIES: ReadonlySet<ClientRequest["kind"]> = new Set([
  "activity",
  "authenticate",
  "closeSnapshot",
  "compareShard",
  "groupLog",
  "holdGroup",
  "keepMoment",
  "listKeyspaces",
  "listUsers",
  "openBackup",
  "openMoment",
  "ping",
  "previewSplit",
  "readBackup",
  "readCatalog",
  "readFunctions",
  "readMoment",
  "readRecords",
  "redisClients",
  "repair",
  "status",
  "streamMoment",
  "topology",
]);

const SAMPLES: readonly ClientRequest[] = [
  ...requestSamples({
    key: utf8("k"),
    keyspace: undefined,
    address: "10.0.0.1:7001",
    managed: { id: keyspaceId(1), name: "managed" },
  }).map(({ request }) => request),
  { kind: "rebalance", dryRun: false, forwarded: false },
];
/** Only the coordinator sends the requests of participants, and repeats them until they are acknowledged. */
const CASES = SAMPLES.filter(
  ({ kind }) => REQUEST_KINDS[kind].access === "admin" && !(kind in PARTICIPANT_REQUESTS),
).map((request) => {
  const isQuery = QUERIES.has(request.kind) || (request.kind === "rebalance" && request.dryRun);
  return [request.kind, isQuery ? "notDone" : "unknown", request] as const;
});

/** How the node treats the attempts of a request. The last entry applies to all later attempts. */
const FAULTS: Record<string, readonly Behaviour[]> = {
  "no response": ["ignore"],
  "a lost connection": ["drop"],
  "a timeout on the node": [errorResponse("TIMEOUT")],
  "a lost leader": [errorResponse("UNAVAILABLE")],
  "a lost connection and a refused retry": ["drop", errorResponse("UNAUTHENTICATED")],
  "a timeout and a busy node": [errorResponse("TIMEOUT"), errorResponse("OVERLOADED")],
};

async function failure(request: ClientRequest, attempts: readonly Behaviour[]): Promise<FlotillaError> {
  const { world, cluster, client } = await connected(1, 1, { requestTimeoutMs: 300 });
  const node = cluster.nodes[0]!;
  let attempt = 0;
  node.behave(({ kind }) =>
    kind === request.kind ? attempts[Math.min(attempt++, attempts.length - 1)]! : "serve",
  );
  if (attempts.length === 0) {
    node.stop();
    await world.pass(10);
  }
  return failureOf(world, Client.runnerOf(client).run(request, BOOLEAN, "any"));
}

describe.each(CASES)("%s has the outcome %s", (_kind, outcome, request) => {
  test.each(Object.entries(FAULTS))("after %s", async (_fault, attempts) => {
    const error = await failure(request, attempts);
    expect(error.outcome).toBe(outcome);
    expect(error.message.endsWith("; it may have happened")).toBe(outcome === "unknown");
    const advice = failureText(error);
    expect(advice.includes("before you repeat it")).toBe(outcome === "unknown");
    if (outcome === "unknown") expect(advice).not.toContain("Try again");
  });

  test("if a node loses the peer to which it forwarded the request", () => {
    const responses: ClientResponse[] = [];
    const table = new ForwardTable(nodeId("n2"), DEFAULT_SERVER_LIMITS);
    table.add(table.nextId(), request, { reply: (_id, response) => responses.push(response) }, 1, 0);
    table.failAll("the connection was lost");
    expect(responses).toMatchObject([{ error: outcome === "unknown" ? "TIMEOUT" : "UNAVAILABLE" }]);
  });

  test("unless it was never sent, or its only attempt was refused", async () => {
    expect(await failure(request, [])).toMatchObject({ code: "UNAVAILABLE", outcome: "notDone" });
    const refused = await failure(request, [errorResponse("DENIED")]);
    expect(refused).toMatchObject({ code: "DENIED", outcome: "notDone" });
  });
});

test("a change fails with TIMEOUT if no node responds, and with UNAVAILABLE if the nodes have no leader", async () => {
  const request = { kind: "createToken", forwarded: false } as const;
  expect((await failure(request, ["drop"])).code).toBe("TIMEOUT");
  expect((await failure(request, [errorResponse("UNAVAILABLE")])).code).toBe("UNAVAILABLE");
});
