/** Forwards requests of the HTTP API to a running node, so that the page outlives any single node. */
import type { Clock } from "../env/env.ts";
import { Problem } from "../server/http/problem.ts";
import type { SupervisedNode } from "./supervised-node.ts";

const REQUEST_HEADERS = [
  "accept",
  "authorization",
  "content-encoding",
  "content-range",
  "content-type",
  "if-match",
  "if-none-match",
  "last-event-id",
  "x-requested-with",
];
const HOP_BY_HOP_HEADERS = ["connection", "keep-alive", "transfer-encoding"];
/**
 * A node answers a read within its request timeout of 5 s, unless a signal from outside the demo has paused
 * it.
 */
const READ_MS_MAX = 7000;

export class HttpForwarder {
  readonly #nodes: () => readonly SupervisedNode[];
  readonly #clock: Clock;

  constructor(nodes: () => readonly SupervisedNode[], clock: Clock) {
    this.#nodes = nodes;
    this.#clock = clock;
  }

  /** Rejects with `Problem`. `target` is the path and the query. */
  async forward(request: Request, target: string): Promise<Response> {
    const isRead = request.method === "GET" || request.method === "HEAD";
    const body = isRead ? null : await request.bytes();
    const tried = new Set<SupervisedNode>();
    while (!request.signal.aborted) {
      // A node that has just started may not know its leaders yet. Staying with one node also keeps
      // successive metrics comparable.
      const [node] = this.#nodes()
        .filter((candidate) => candidate.state === "running" && !tried.has(candidate))
        .sort((a, b) => a.runningSinceMs - b.runningSinceMs);
      if (node === undefined) break;
      tried.add(node);
      const late = new AbortController();
      const timer = isRead ? this.#clock.timer(READ_MS_MAX, () => late.abort()) : undefined;
      try {
        return relayed(
          await fetch(`http://${node.httpAddress}${target}`, {
            method: request.method,
            headers: [...request.headers].filter(([name]) => REQUEST_HEADERS.includes(name)),
            body,
            signal: AbortSignal.any([request.signal, node.silenced, late.signal]),
            redirect: "manual",
            decompress: false,
            proxy: false,
          }),
        );
      } catch (error) {
        const wasSent = (error as { readonly code?: unknown }).code !== "ConnectionRefused";
        if (!isRead && wasSent) {
          throw new Problem("TIMEOUT", `${node.id} did not answer; the request may still take effect`);
        }
      } finally {
        timer?.cancel();
      }
    }
    throw new Problem("UNAVAILABLE", "no node of the demo is running; start or resume one");
  }
}

function relayed(response: Response): Response {
  const headers = [...response.headers].filter(([name]) => !HOP_BY_HOP_HEADERS.includes(name));
  return new Response(response.body && relayedBody(response.body), { status: response.status, headers });
}

/**
 * If the node fails within the body, the client's connection is reset, so that a part cannot pass for the
 * whole.
 */
function relayedBody(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  return new ReadableStream({
    async pull(stream) {
      try {
        const { done, value } = await reader.read();
        if (done) stream.close();
        else stream.enqueue(value);
      } catch {
        // Bun would print a reason, in the middle of the prompt.
        stream.error();
      }
    },
    cancel: () => reader.cancel().catch(() => {}),
  });
}
