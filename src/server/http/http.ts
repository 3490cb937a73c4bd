/**
 * The HTTP API. A request is matched to a route, checked for its origin and authenticated. The route then turns it into
 * the native requests that the binary protocol carries, so routing, permissions and sessions are those of the main port.
 */
import type { Caller } from "../../../protocol/caller.ts";
import type { HttpHandler } from "../../env/env.ts";
import { failureResponse } from "../request-failure.ts";
import { Bodies } from "./bodies.ts";
import type { HttpDependencies } from "./dependencies.ts";
import { Exchange } from "./exchange.ts";
import { Logins } from "./logins.ts";
import { parseQuery } from "./parameters.ts";
import { Problem, problemResponse, Redirect } from "./problem.ts";
import type { Route } from "./route.ts";
import { matchRoutes } from "./routes.ts";
import { requireSameOrigin } from "./same-origin.ts";
import { parseTarget } from "./target.ts";

export function createHttpHandler(node: HttpDependencies): HttpHandler {
  const logins = new Logins(node.access);
  const bodies = new Bodies(node.limits.unfinishedBytesMax);
  return async (request, remote) => {
    try {
      const { routes, parameters } = matchRoutes(parseTarget(request.url));
      const method = request.method === "HEAD" ? "GET" : request.method;
      const route = routes.find((candidate) => candidate.method === method);
      if (route === undefined) return methodNotAllowed(routes);
      let caller: Caller | undefined;
      if (!route.isProbe) {
        requireSameOrigin(request.headers, node.hostNames);
        const authorization = request.headers.get("authorization");
        if (authorization !== null || !node.access.isOpen) {
          const client = remote();
          caller = { user: await logins.userOf(authorization, client), isCommand: false, client };
        }
      }
      const query = parseQuery(parameters, route.parameters);
      return await route.serve(new Exchange(node, bodies, request, query, caller, remote));
    } catch (error) {
      if (error instanceof Problem) return problemResponse(error.code, error.message);
      if (error instanceof Redirect) {
        const { path, search } = parseTarget(request.url);
        return new Response(null, { status: 307, headers: { location: error.origin + path + search } });
      }
      return problemResponse("INTERNAL", failureResponse(error, node.log).message);
    }
  };
}

function methodNotAllowed(routes: readonly Route[]): Response {
  const allowed = routes.map(({ method }) => (method === "GET" ? "GET, HEAD" : method)).join(", ");
  const response = problemResponse("METHOD_NOT_ALLOWED", `${routes[0]!.path} allows only ${allowed}`);
  response.headers.set("allow", allowed);
  return response;
}
