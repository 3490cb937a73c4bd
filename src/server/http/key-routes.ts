/** Reads, writes and deletes one key. */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { type Keyspace, NO_SESSION, type QuorumWrite } from "../../../protocol/messages.ts";
import type { Exchange } from "./exchange.ts";
import type { Query } from "./parameters.ts";
import { contentHeaders, Problem, problemResponse } from "./problem.ts";
import { REDIRECTED, type Route } from "./route.ts";

const VALUE = { description: "The value.", type: "application/octet-stream" } as const;
const ON_KEY = {
  path: "/v1/keys/{key}",
  parameters: ["key", "keyspace", "consistency", "redirect"],
} as const;

export const KEY_ROUTES: readonly Route[] = [
  {
    ...ON_KEY,
    name: "getKey",
    method: "GET",
    summary: "Read a value",
    responses: { 200: VALUE, 307: REDIRECTED },
    problems: [404, 409, 412],
    serve: getKey,
  },
  {
    ...ON_KEY,
    name: "putKey",
    method: "PUT",
    summary: "Write a value",
    parameters: [...ON_KEY.parameters, "ttl"],
    body: VALUE,
    responses: { 204: { description: "The value was written." }, 307: REDIRECTED },
    problems: [404, 412, 413],
    serve: putKey,
  },
  {
    ...ON_KEY,
    name: "deleteKey",
    method: "DELETE",
    summary: "Delete a key",
    responses: { 204: { description: "The key was deleted." }, 307: REDIRECTED },
    problems: [404, 412],
    serve: deleteKey,
  },
];

async function getKey(exchange: Exchange): Promise<Response> {
  const { request, query, bodies } = exchange;
  const keyspace = await exchange.keyspace();
  const { consistency = "linearizable" } = query;
  const { value } = await exchange.execute(
    { kind: "get", key: query.key!, consistency, keyspace: keyspace?.id },
    "value",
  );
  if (value === undefined) return noKey();
  return new Response(bodies.send(request, value), { headers: contentHeaders(VALUE.type) });
}

async function putKey(exchange: Exchange): Promise<Response> {
  const { request, query, bodies } = exchange;
  const keyspace = await exchange.keyspace();
  const quorum = quorumOf(query, keyspace);
  const value = await bodies.receive(request, VALUE_BYTES_MAX);
  const put = {
    kind: "put",
    stamp: NO_SESSION,
    key: query.key!,
    value,
    condition: "always",
    keyspace: keyspace?.id,
    quorum,
  } as const;
  await exchange.execute(
    query.ttl === undefined
      ? put
      : { ...put, kind: "putWith", expiry: "after", expiryMs: query.ttl, answersOld: false },
    "boolean",
  );
  return noContent();
}

async function deleteKey(exchange: Exchange): Promise<Response> {
  const { query } = exchange;
  const keyspace = await exchange.keyspace();
  const { value: existed } = await exchange.execute(
    {
      kind: "delete",
      stamp: NO_SESSION,
      key: query.key!,
      keyspace: keyspace?.id,
      quorum: quorumOf(query, keyspace),
    },
    "boolean",
  );
  return existed ? noContent() : noKey();
}

/** The consistency level of a write. Raft keyspaces always write to a majority. */
function quorumOf({ consistency: level }: Query, keyspace: Keyspace | undefined): QuorumWrite | undefined {
  if (level === "stale" || level === "lease") {
    throw new Problem("BAD_REQUEST", `consistency=${level} applies only to reads`);
  }
  if (level === undefined || level === "linearizable" || keyspace?.mode !== "quorum") return undefined;
  // With a level and without a context, a put would add a sibling instead of replacing the value.
  if (keyspace.quorum?.conflicts === "siblings") {
    throw new Problem(
      "BAD_REQUEST",
      "HTTP writes to a keyspace with siblings use its write level; omit consistency",
    );
  }
  return { level, context: undefined };
}

function noContent(): Response {
  return new Response(null, { status: 204 });
}

function noKey(): Response {
  return problemResponse("NO_KEY", "the key does not exist");
}
