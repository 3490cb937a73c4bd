/**
 * The demo's HTTP server: the console's page, the routes that control the demo, and the HTTP API of the
 * nodes.
 */
import type { Clock } from "../env/env.ts";
import type { HttpResponse } from "../server/http/connection/response.ts";
import { consoleResponse } from "../server/http/console-page.ts";
import { contentHeaders, PROBLEM_JSON, Problem, problemResponse } from "../server/http/problem.ts";
import { requireSameOrigin } from "../server/http/same-origin.ts";
import { DEFAULT_HOST } from "../settings/config.ts";
import type { Controller } from "./controller.ts";
import { HttpForwarder } from "./forwarder.ts";
import { NODE_ACTIONS, Refusal } from "./supervised-node.ts";

const FORWARDED_PATH = /^\/(v1\/|metrics$|openapi\.json$)/;
/** Above the limits of a node, whose refusal says what the limit is. */
const BODY_BYTES_MAX = 32 << 20;

export function serveDemo(controller: Controller, clock: Clock, port: number): Bun.Server<undefined> {
  const forwarder = new HttpForwarder(() => controller.nodes, clock);
  return Bun.serve({
    hostname: DEFAULT_HOST,
    port,
    development: false,
    // Blocking commands are silent for as long as they ask for.
    idleTimeout: 0,
    maxRequestBodySize: BODY_BYTES_MAX,
    fetch: (request) => respond(request, controller, forwarder).catch(failure),
  });
}

async function respond(
  request: Request,
  controller: Controller,
  forwarder: HttpForwarder,
): Promise<Response> {
  const url = URL.parse(request.url);
  if (url === null) throw new Problem("BAD_REQUEST", "the request has no valid Host header");
  const { pathname: path, search } = url;
  // The page holds no data, and links from other sites must work.
  if (path === "/") {
    if (!isRead(request)) return methodNotAllowed("GET, HEAD");
    const acceptEncoding = request.headers.get("accept-encoding");
    return responseOf(await consoleResponse({ isDemo: true, acceptEncoding }));
  }
  requireSameOrigin(new Map(request.headers), []);
  if (FORWARDED_PATH.test(path)) return await forwarder.forward(request, path + search);
  if (path === "/demo") {
    if (!isRead(request)) return methodNotAllowed("GET, HEAD");
    return Response.json(controller.state, { headers: contentHeaders("application/json") });
  }
  const action = actionAt(path, controller);
  if (action === undefined) throw new Problem("NO_ROUTE", "the demo has no such route");
  if (request.method !== "POST") return methodNotAllowed("POST");
  await action();
  return new Response(null, { status: 204 });
}

function actionAt(path: string, controller: Controller): (() => Promise<void> | void) | undefined {
  if (path === "/demo/load/start") return () => controller.startLoad();
  if (path === "/demo/load/stop") return () => controller.stopLoad();
  if (path === "/demo/nodes") return () => controller.addNode();
  const [, id, name] = /^\/demo\/nodes\/([^/]+)\/([^/]+)$/.exec(path) ?? [];
  const action = NODE_ACTIONS.find((known) => known === name);
  return action === undefined ? undefined : () => controller.act(action, id!);
}

function isRead({ method }: Request): boolean {
  return method === "GET" || method === "HEAD";
}

function methodNotAllowed(allow: string): Response {
  const response = responseOf(problemResponse("METHOD_NOT_ALLOWED", `this route allows only ${allow}`));
  response.headers.set("allow", allow);
  return response;
}

function failure(error: unknown): Response {
  if (error instanceof Problem) return responseOf(problemResponse(error.code, error.message));
  if (!(error instanceof Refusal)) return responseOf(problemResponse("INTERNAL", String(error)));
  if (error.reason === "unknownNode") return responseOf(problemResponse("NO_ROUTE", error.message));
  // The nodes have no error for a state that forbids an action.
  const status = 409;
  const problem = { title: "Conflict", status, detail: error.message, code: "WRONG_STATE" };
  const headers = contentHeaders(PROBLEM_JSON);
  return Response.json({ ...problem, retryable: false, outcome: "notDone" }, { status, headers });
}

function responseOf({ status, headers = {}, body }: HttpResponse): Response {
  return new Response(body as Uint8Array<ArrayBuffer>, { status, headers });
}
