/** Compares keys, and runs one of two lists of operations. */

import { decodeTransactionResult } from "../../../protocol/client/transaction-codec.ts";
import { type OperationResult, transactionRequest } from "../../../protocol/client/transaction-messages.ts";
import { CLIENT_FRAME_BYTES_MAX, TRANSACTION_ITEMS_MAX } from "../../../protocol/limits.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import { BYTES_SCHEMA, REDIRECTED, type Route } from "./route.ts";
import { parseTransaction } from "./transaction-json.ts";

const REVISION = { type: "integer", minimum: 0 };
const BOOLEAN = { type: "boolean" };

const COMPARISONS = listOf(
  objectOf({ key: BYTES_SCHEMA, value: BYTES_SCHEMA }),
  objectOf({ key: BYTES_SCHEMA, revision: REVISION }),
  objectOf({ key: BYTES_SCHEMA, exists: BOOLEAN }),
);
const OPERATIONS = listOf(
  objectOf({ get: BYTES_SCHEMA }),
  objectOf({ put: BYTES_SCHEMA, value: BYTES_SCHEMA }, { ttlMs: { type: "integer", minimum: 1 } }),
  objectOf({ delete: BYTES_SCHEMA }),
);
const RESULTS = listOf(
  objectOf({
    kind: { const: "get" },
    value: { oneOf: [BYTES_SCHEMA, { type: "null" }] },
    revision: REVISION,
  }),
  objectOf({ kind: { const: "put" } }),
  objectOf({ kind: { const: "delete" }, existed: BOOLEAN }),
);

export const TRANSACTION_ROUTE: Route = {
  name: "runTransaction",
  method: "POST",
  path: "/v1/transaction",
  summary: "Compare keys, and run one of two lists of operations",
  parameters: ["keyspace", "redirect"],
  body: {
    description: "If all comparisons hold, `success` runs, and otherwise `failure`.",
    type: "application/json",
    schema: objectOf({}, { compare: COMPARISONS, success: OPERATIONS, failure: OPERATIONS }),
  },
  responses: {
    200: {
      description:
        "Which list ran, the revision of its writes (0: none, or keys of several groups), and a result for each operation.",
      type: "application/json",
      schema: objectOf({ succeeded: BOOLEAN, revision: REVISION, results: RESULTS }),
    },
    307: REDIRECTED,
  },
  problems: [404, 409, 413],
  serve: runTransaction,
};

async function runTransaction(exchange: Exchange): Promise<HttpResponse> {
  const keyspace = await exchange.keyspace();
  const lists = parseTransaction(await exchange.bodies.receive(CLIENT_FRAME_BYTES_MAX));
  const request = transactionRequest(lists, NO_SESSION, { keyspace: keyspace?.id });
  const { value } = await exchange.execute(request, "value");
  const { succeeded, revision, results } = decodeTransactionResult(value);
  return exchange.json({ succeeded, revision, results: results.map(resultAsJson) }, value!.length);
}

function resultAsJson(result: OperationResult): object {
  return result.kind === "get"
    ? { ...result, value: result.value ? bytesAsJson(result.value) : null }
    : result;
}

function listOf(...forms: readonly object[]): object {
  return { type: "array", maxItems: TRANSACTION_ITEMS_MAX, items: { oneOf: forms } };
}

function objectOf(required: object, optional: object = {}): object {
  const properties = { ...required, ...optional };
  return { type: "object", required: Object.keys(required), properties, additionalProperties: false };
}
