/**
 * Streams a watch as server-sent events. The node follows the groups for the client, and reads on only when
 * the client has.
 */

import { groupRanges } from "../../../protocol/client/slot-location.ts";
import { ERRORS, type ErrorName } from "../../../protocol/errors.ts";
import { ASK_TOPOLOGY } from "../../../protocol/messages.ts";
import { slotOfKeyspace } from "../../../protocol/slots.ts";
import { concatBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { CodedError, FeedSource } from "../../watch/feed-source.ts";
import { Watch } from "../../watch/watch.ts";
import type { WatchEvent } from "../../watch/watch-event.ts";
import type { Part } from "./bodies.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import { AT_ONCE_BYTES_MAX, jsonLines } from "./json-lines.ts";
import { contentHeaders, Problem, problemResponse } from "./problem.ts";
import type { Route } from "./route.ts";

const EVENT_STREAM = "text/event-stream";
/** An idle stream gets its current token this often, which also keeps proxies from closing it. */
const PROGRESS_MS = 900;
const WAIT_MS = 1000;
const RETRY_MS = 100;
/** After this many failed requests in a row the stream ends, so that the client can try another node. */
const FAILURES_MAX = 50;
const NEWLINE = utf8("\n");

export const WATCH_ROUTE: Route = {
  name: "watch",
  method: "GET",
  path: "/v1/watch",
  summary: "Follow the changes of a key or a prefix",
  parameters: ["key", "prefix", "after", "initial", "keyspace", "redirect"],
  descriptions: {
    key: "Only this key.",
    after: "Continue after the event with this token. Default: begin now.",
  },
  headers: { "Last-Event-ID": "Replaces `after`. An `EventSource` sends it when it reconnects." },
  responses: {
    200: {
      description:
        "Server-sent events, each with a JSON object as its data and the token as its id. An idle stream gets a new id about once a second. " +
        "A later error, or a group that has no leader for several seconds, ends the stream with the event `problem`. With " +
        "`Accept: text/event-stream`, so does a retryable error at the start, because an `EventSource` does not reconnect after an error status.",
      type: EVENT_STREAM,
      schema: { type: "string" },
    },
  },
  problems: [404, 410],
  serve: (exchange) =>
    watchKeys(exchange).catch((error: unknown) => {
      // An `EventSource` reconnects after a stream has ended, but gives up after an error status.
      const isEventSource = exchange.request.headers.get("accept") === EVENT_STREAM;
      if (!(isEventSource && error instanceof Problem && isTransient(error))) throw error;
      return { status: 200, headers: contentHeaders(EVENT_STREAM), body: problemEvent(error) };
    }),
};

async function watchKeys(exchange: Exchange): Promise<HttpResponse> {
  const { query, request, bodies, node } = exchange;
  const { key, prefix, initial = false } = query;
  if (key !== undefined && prefix !== undefined)
    throw new Problem("BAD_REQUEST", "name either key or prefix");
  const filter = { key: key ?? prefix ?? new Uint8Array(0), isPrefix: key === undefined };
  const after = request.headers.get("last-event-id") || (query.after && fromUtf8(query.after));
  const watch = await Watch.open(await sourceOf(exchange), { filter, after, initial });
  request.onEnding = () => watch.close();
  request.onClose.add(request.onEnding);
  const pages = watch.pages();
  let sentMs = Number.NEGATIVE_INFINITY;
  const nextPart = async (): Promise<Part | undefined> => {
    for (;;) {
      const { done, value: events } = await pages.next();
      if (done) return undefined;
      if (request.isEnding) watch.close();
      const nowMs = node.clock.nowMs();
      if (events.length === 0 && nowMs < sentMs + PROGRESS_MS) continue;
      sentMs = nowMs;
      return events.length === 0 ? utf8(`id: ${watch.token}\n\n`) : partOf(events);
    }
  };
  const nextPartOrProblem = (): Promise<Part | undefined> =>
    nextPart().catch((error: unknown) =>
      problemEvent(error instanceof Problem ? error : internalProblem(error, exchange)),
    );
  // The first page decides the status.
  const first = (await nextPart()) ?? NEWLINE;
  // nginx would otherwise hold events back.
  const headers = { ...contentHeaders(EVENT_STREAM), "x-accel-buffering": "no" };
  return { status: 200, headers, body: bodies.send(first, nextPartOrProblem) };
}

function isTransient({ code }: Problem): boolean {
  return code in ERRORS && ERRORS[code as ErrorName].retryable;
}

function problemEvent({ code, message }: Problem): Uint8Array {
  const json = problemResponse(code, message).body as Uint8Array;
  return concatBytes([utf8("event: problem\ndata: "), json, NEWLINE]);
}

function internalProblem(error: unknown, { node }: Exchange): Problem {
  const response = failureResponse(error, node.log);
  return new Problem(response.error, response.message);
}

async function sourceOf(exchange: Exchange): Promise<FeedSource> {
  const found = await exchange.keyspace();
  const keyspace = found?.id;
  const { topology } = await exchange.execute({ ...ASK_TOPOLOGY }, "topology");
  if (topology.shards.length === 0) throw new Problem("UNAVAILABLE", "the cluster is bootstrapping");
  return {
    groups: groupRanges(topology),
    keyspaceSlot: found?.colocated ? slotOfKeyspace(found.id) : undefined,
    waitMs: WAIT_MS,
    wantsProgress: true,
    start: (request) => exchange.execute({ ...request, keyspace }, "changes"),
    changes: (request) => exchange.execute({ ...request, keyspace }, "changes"),
    backOff: async (error, failures) => {
      if (failures >= FAILURES_MAX) throw error;
      await new Promise<void>((resolve) => exchange.node.clock.timer(RETRY_MS, resolve));
      return !exchange.request.isEnding;
    },
    errorOf: (code, message) => new Problem(code, message) as CodedError,
  };
}

function partOf(events: readonly WatchEvent[]): Part {
  const byteLength = events.reduce((sum, event) => sum + bytesOf(event), 0);
  if (byteLength > AT_ONCE_BYTES_MAX) return chunksOf(events);
  return utf8(events.map((event) => `${headOf(event)}${JSON.stringify(event)}\n\n`).join(""));
}

function* chunksOf(events: readonly WatchEvent[]): Generator<Uint8Array> {
  for (const event of events) {
    const line = jsonLines([event.toJSON()], bytesOf(event));
    if (line instanceof Uint8Array) yield concatBytes([utf8(headOf(event)), line, NEWLINE]);
    else {
      yield utf8(headOf(event));
      yield* line;
      yield NEWLINE;
    }
  }
}

function headOf({ token }: WatchEvent): string {
  return `id: ${token}\ndata: `;
}

function bytesOf({ key, value, token }: WatchEvent): number {
  return key.length + (value?.length ?? 0) + 2 * token.length;
}
