/** Reads, writes and deletes one key. */

import { decodeTransactionResult } from "../../../protocol/client/transaction-codec.ts";
import { type KeyOperation, transactionRequest } from "../../../protocol/client/transaction-messages.ts";
import {
  type Delete,
  type Keyspace,
  NO_SESSION,
  type PutCondition,
  type QuorumWrite,
  type WriteRequest,
} from "../../../protocol/messages.ts";
import { remedyFor } from "../../../protocol/step-limits.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import type { Query } from "./parameters.ts";
import { entityTag, matches, parseTags, type Tags } from "./preconditions.ts";
import { CACHE_HEADERS, contentHeaders, Problem, problemResponse } from "./problem.ts";
import { BYTES_SCHEMA, REDIRECTED, type Route } from "./route.ts";

/** When a write takes effect; a list holds the revisions that the key may have. */
type Condition = PutCondition | readonly number[];
type WriteTarget = Omit<Delete, "kind">;

const IF_MATCH = {
  "If-Match": "Fail with 412 unless the key has one of these entity tags; `*`: unless it exists.",
};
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
    headers: { ...IF_MATCH, "If-None-Match": "Respond with 304 if the key has one of these entity tags." },
    responses: {
      200: {
        ...VALUE,
        description: "The value, or the newest sibling. In a Raft keyspace, `ETag` has its revision.",
      },
      304: { description: "The key is unchanged." },
      307: REDIRECTED,
    },
    problems: [404, 409, 412],
    serve: getKey,
  },
  {
    ...ON_KEY,
    name: "putKey",
    method: "PUT",
    summary: "Write a value",
    parameters: [...ON_KEY.parameters, "ttl"],
    headers: { ...IF_MATCH, "If-None-Match": "`*`: fail with 412 if the key exists." },
    body: VALUE,
    responses: {
      204: {
        description:
          "The value was written. It replaces a collection, or all siblings, whose writes take no `consistency`.",
      },
      307: REDIRECTED,
    },
    problems: [404, 412, 413],
    serve: putKey,
  },
  {
    ...ON_KEY,
    name: "deleteKey",
    method: "DELETE",
    summary: "Delete a key",
    headers: IF_MATCH,
    responses: { 204: { description: "The key was deleted." }, 307: REDIRECTED },
    problems: [404, 412],
    serve: deleteKey,
  },
  {
    ...ON_KEY,
    name: "getSiblings",
    method: "GET",
    path: "/v1/siblings/{key}",
    summary: "Read all concurrent values of a key",
    responses: {
      200: {
        description: "The values, oldest first.",
        type: "application/json",
        schema: {
          type: "object",
          required: ["values"],
          properties: { values: { type: "array", items: BYTES_SCHEMA } },
        },
      },
      307: REDIRECTED,
    },
    problems: [404, 409],
    serve: getSiblings,
  },
];

async function getKey(exchange: Exchange): Promise<HttpResponse> {
  const { request, query, bodies } = exchange;
  const keyspace = await exchange.keyspace();
  const ifMatch = ifMatchOf(exchange, keyspace);
  const ifNoneMatch = parseTags(request.headers, "If-None-Match");
  const { consistency = "linearizable" } = query;
  const kind = keyspace?.mode === "quorum" ? "get" : "getWithRevision";
  const { value, revision = 0 } = await exchange.execute(
    { kind, key: query.key!, consistency, keyspace: keyspace?.id },
    "value",
  );
  if (value === undefined) return noKey();
  if (ifMatch !== undefined && !matches(ifMatch, revision)) return preconditionFailed();
  const isUnchanged = matches(ifNoneMatch, revision);
  const headers: Record<string, string> = isUnchanged ? { ...CACHE_HEADERS } : contentHeaders(VALUE.type);
  if (revision !== 0) headers.etag = entityTag(revision);
  if (isUnchanged) return { status: 304, headers };
  return { status: 200, headers, body: bodies.send(value) };
}

async function getSiblings(exchange: Exchange): Promise<HttpResponse> {
  const { key, consistency = "linearizable" } = exchange.query;
  const keyspace = (await exchange.keyspace())?.id;
  const { values } = await exchange.execute({ kind: "get", key: key!, consistency, keyspace }, "siblings");
  return exchange.json(
    { values: values.map(bytesAsJson) },
    values.reduce((sum, { length }) => sum + length, 0),
  );
}

async function putKey(exchange: Exchange): Promise<HttpResponse> {
  const { query, bodies } = exchange;
  const keyspace = await exchange.keyspace();
  const condition = conditionOf(exchange, keyspace);
  const target = targetOf(query, keyspace);
  const limits = exchange.node.stepLimits();
  const value = await bodies.receive(limits.bulkBytesMax, remedyFor(limits.bulkBytesMax + 1, limits));
  const ttlMs = query.ttl ?? 0;
  const expiry = ttlMs === 0 ? "clear" : "after";
  if (typeof condition !== "string")
    return writeIfMatch(exchange, target, condition, {
      kind: "put",
      key: target.key,
      value,
      expiry,
      expiryMs: ttlMs,
    });
  const { value: isWritten } = await exchange.execute(putRequest(target, value, condition, ttlMs), "boolean");
  return isWritten ? noContent() : preconditionFailed();
}

function putRequest(
  target: WriteTarget,
  value: Uint8Array,
  condition: PutCondition,
  ttlMs: number,
): WriteRequest {
  if (ttlMs === 0) return { kind: "put", ...target, value, condition };
  return {
    kind: "putWith",
    ...target,
    value,
    condition,
    expiry: "after",
    expiryMs: ttlMs,
    answersOld: false,
  };
}

async function deleteKey(exchange: Exchange): Promise<HttpResponse> {
  const keyspace = await exchange.keyspace();
  const condition = conditionOf(exchange, keyspace);
  const target = targetOf(exchange.query, keyspace);
  if (typeof condition !== "string")
    return writeIfMatch(exchange, target, condition, { kind: "delete", key: target.key });
  const { value: isDeleted } = await exchange.execute({ kind: "delete", ...target }, "boolean");
  if (isDeleted) return noContent();
  return condition === "always" ? noKey() : preconditionFailed();
}

async function writeIfMatch(
  exchange: Exchange,
  target: WriteTarget,
  revisions: readonly number[],
  write: KeyOperation,
): Promise<HttpResponse> {
  const compare = [{ kind: "revision", key: target.key, revisions }] as const;
  const request = transactionRequest({ compare, success: [write], failure: [] }, NO_SESSION, target);
  const { value } = await exchange.execute(request, "value");
  return decodeTransactionResult(value).succeeded ? noContent() : preconditionFailed();
}

function ifMatchOf(exchange: Exchange, keyspace: Keyspace | undefined): Tags {
  const tags = parseTags(exchange.request.headers, "If-Match");
  if (tags !== undefined && keyspace?.mode === "quorum")
    throw new Problem("BAD_REQUEST", "a leaderless keyspace has no revisions for If-Match");
  return tags;
}

function conditionOf(exchange: Exchange, keyspace: Keyspace | undefined): Condition {
  const { headers, method } = exchange.request;
  const ifMatch = ifMatchOf(exchange, keyspace);
  const ifNoneMatch = parseTags(headers, "If-None-Match");
  if (ifNoneMatch === undefined) return ifMatch === "*" ? "ifPresent" : (ifMatch ?? "always");
  if (ifNoneMatch === "*" && method === "PUT" && ifMatch === undefined) return "ifAbsent";
  throw new Problem("BAD_REQUEST", "a write supports If-None-Match only as *, on a PUT without If-Match");
}

function targetOf(query: Query, keyspace: Keyspace | undefined): WriteTarget {
  return { stamp: NO_SESSION, key: query.key!, keyspace: keyspace?.id, quorum: quorumOf(query, keyspace) };
}

/** The consistency level of a write. */
function quorumOf({ consistency: level }: Query, keyspace: Keyspace | undefined): QuorumWrite | undefined {
  if (level === "stale" || level === "lease") {
    throw new Problem("BAD_REQUEST", `consistency=${level} applies only to reads`);
  }
  if (level === undefined || level === "linearizable") return undefined;
  if (keyspace?.mode !== "quorum") {
    throw new Problem(
      "BAD_REQUEST",
      `consistency=${level} needs a leaderless keyspace: in this one, a majority acknowledges each write`,
    );
  }
  // With a level and without a context, a put would add a sibling instead of replacing the value.
  if (keyspace.quorum?.conflicts === "siblings") {
    throw new Problem(
      "BAD_REQUEST",
      "HTTP writes to a keyspace with siblings use its write level; omit consistency",
    );
  }
  return { level, context: undefined };
}

function noContent(): HttpResponse {
  return { status: 204 };
}

function preconditionFailed(): HttpResponse {
  return problemResponse("PRECONDITION_FAILED", "the key does not satisfy If-Match or If-None-Match");
}

function noKey(): HttpResponse {
  return problemResponse("NO_KEY", "the key does not exist");
}
