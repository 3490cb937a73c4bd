/** Streams a range of keys as JSON lines, one page of a native scan at a time. */

import { type KeyRange, keyAfter, legalRange } from "../../../protocol/key-after.ts";
import { KEY_TYPES } from "../../../protocol/key-types.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { KeyValue } from "../../../protocol/messages.ts";
import { compareBytes, concatBytes, prefixEnd } from "../../lib/bytes.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { Part } from "./bodies.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import { jsonLines } from "./json-lines.ts";
import type { Query } from "./parameters.ts";
import { contentHeaders, Problem } from "./problem.ts";
import { BYTES_SCHEMA, type Route } from "./route.ts";

const JSON_LINES = "application/x-ndjson";

export const SCAN_ROUTE: Route = {
  name: "scanKeys",
  method: "GET",
  path: "/v1/keys",
  summary: "List keys and values in key order",
  parameters: [
    "prefix",
    "start",
    "after",
    "end",
    "limit",
    "keysOnly",
    "withTypes",
    "keyspace",
    "consistency",
    "redirect",
  ],
  responses: {
    200: {
      description:
        "One JSON object a line. If the scan fails after the first line, the connection is aborted.",
      type: JSON_LINES,
      schema: {
        type: "object",
        required: ["key"],
        properties: { key: BYTES_SCHEMA, type: { enum: KEY_TYPES }, value: BYTES_SCHEMA },
      },
    },
  },
  problems: [404],
  serve: scanKeys,
};

async function scanKeys(exchange: Exchange): Promise<HttpResponse> {
  const { query, bodies, node } = exchange;
  const { keysOnly = false, consistency = "linearizable" } = query;
  const withTypes = (query.withTypes ?? true) || undefined;
  const keyspace = (await exchange.keyspace())?.id;
  const { start: first, end } = rangeOf(query);
  let remaining = query.limit ?? Number.POSITIVE_INFINITY;
  let next: Uint8Array | undefined;
  const readPage = async (start: Uint8Array): Promise<Part> => {
    const limit = Math.min(remaining, SCAN_ENTRIES_MAX);
    const { entries, more } = await exchange.execute(
      { kind: "scan", start, end, limit, keysOnly, withTypes, consistency, shard: undefined, keyspace },
      "entries",
    );
    remaining -= entries.length;
    next = more && remaining > 0 ? keyAfter(entries.at(-1)!.key) : undefined;
    return jsonLines(
      entries.map((entry) => lineOf(entry, query)),
      entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
    );
  };
  const nextPage = async (): Promise<Part | undefined> => {
    try {
      return next && (await readPage(next));
    } catch (error) {
      const { message: reason } = error instanceof Problem ? error : failureResponse(error, node.log);
      node.log.warn("aborted an HTTP scan", { remote: exchange.client.remote, reason });
      throw error;
    }
  };
  // The first page decides the status.
  const page = await readPage(first);
  return { status: 200, headers: contentHeaders(JSON_LINES), body: bodies.send(page, next && nextPage) };
}

/** The intersection of all bounds. */
function rangeOf({ prefix = new Uint8Array(0), start, after, end }: Query): KeyRange {
  const starts = [prefix, start, after && concatBytes([after, Uint8Array.of(0)])];
  const ends = [prefixEnd(prefix), end];
  return legalRange({
    start: starts
      .filter((bound) => bound !== undefined)
      .sort(compareBytes)
      .at(-1)!,
    end: ends.filter((bound) => bound !== undefined).sort(compareBytes)[0],
  });
}

function lineOf({ key, value, type }: KeyValue, { keysOnly, withTypes }: Query): object {
  return {
    key: bytesAsJson(key),
    ...((withTypes || type !== undefined) && { type: type ?? "string" }),
    ...(!keysOnly && type === undefined && { value: bytesAsJson(value) }),
  };
}
