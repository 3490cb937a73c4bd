/**
 * The HTTP API. A request is matched to a route, checked for its origin and authenticated. The route then
 * turns it into the native requests that the binary protocol carries, so routing, permissions and sessions
 * are those of the main port.
 */
import type { Caller } from "../../../protocol/client/request-context.ts";
import type { Connection } from "../../env/env.ts";
import type { Holding } from "../../memory/memory-account.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { ClientProtocol } from "../../net/server-connection.ts";
import { HttpConnection, type HttpSession } from "./connection/connection.ts";
import type { HttpRequest } from "./connection/request.ts";
import { encodeResponse, type HttpResponse } from "./connection/response.ts";
import type { HttpDependencies } from "./dependencies.ts";
import { Exchange } from "./exchange.ts";
import { Login } from "./login.ts";
import { MONITORING_ROUTES } from "./monitoring-routes.ts";
import { parseQuery } from "./parameters.ts";
import { Problem, problemResponse, Redirect } from "./problem.ts";
import type { Route } from "./route.ts";
import { matchRoutes } from "./routes.ts";
import { requireSameOrigin } from "./same-origin.ts";
import { parseTarget } from "./target.ts";
import { refuseUnusedInput } from "./unused-input.ts";

const TOO_MANY_CLIENTS = problemResponse("OVERLOADED", "this node has too many clients; try again");
const ONLY_HTTPS = problemResponse("BAD_REQUEST", "this node requires TLS: use https://");

export function httpProtocol(node: HttpDependencies): ClientProtocol {
  const { clock } = node;
  return {
    accept: (connection, isOverLimit) =>
      new HttpConnection(connection, new Session(node, connection, isOverLimit), node),
    refusal: () => encodeResponse(TOO_MANY_CLIENTS, clock.wallMs(), { keepsAlive: false }),
  };
}

class Session implements HttpSession {
  readonly #node: HttpDependencies;
  readonly #connection: Connection;
  /**
   * Such a connection gets one request, and only for monitoring: an orchestrator must not kill a node because
   * it is full.
   */
  readonly #isOverLimit: boolean;
  readonly #login: Login;
  /** `undefined`: the client has logged in, or needs no login. */
  #loginDeadlineMs: number | undefined;

  constructor(node: HttpDependencies, connection: Connection, isOverLimit: boolean) {
    this.#node = node;
    this.#connection = connection;
    this.#isOverLimit = isOverLimit;
    this.#login = new Login(node.access, connection);
    this.#loginDeadlineMs = node.clock.nowMs() + node.limits.loginMsMax;
  }

  mayContinue(): boolean {
    const isLoginOverdue =
      this.#loginDeadlineMs !== undefined && this.#node.clock.nowMs() >= this.#loginDeadlineMs;
    return !this.#isOverLimit && !isLoginOverdue && !this.#lacksTls();
  }

  async respond(request: HttpRequest, memory: Holding): Promise<HttpResponse> {
    const node = this.#node;
    if (this.#lacksTls()) return ONLY_HTTPS;
    try {
      const { routes, parameters } = matchRoutes(parseTarget(request.target));
      const method = request.method === "HEAD" ? "GET" : request.method;
      const route = routes.find((candidate) => candidate.method === method);
      if (route === undefined) return methodNotAllowed(routes);
      if (this.#isOverLimit && !MONITORING_ROUTES.includes(route)) return TOO_MANY_CLIENTS;
      let caller: Caller | undefined;
      if (!route.isPublic) {
        requireSameOrigin(request.headers, node.hostNames);
        const authorization = request.headers.get("authorization");
        if (authorization !== undefined || this.#login.isNeeded) {
          caller = {
            user: await this.#login.userOf(authorization),
            isCommand: false,
            client: this.#connection.remote,
          };
        }
        this.#loginDeadlineMs = undefined;
        await refuseUnusedInput(request, route);
      }
      const query = parseQuery(parameters, route.parameters);
      const exchange = new Exchange(node, memory, request, query, caller, this.#connection);
      return await route.serve(exchange);
    } catch (error) {
      if (error instanceof Problem) {
        const response = problemResponse(error.code, error.message);
        return request.headers.has("x-requested-with") ? withoutChallenge(response) : response;
      }
      if (error instanceof Redirect) {
        const { path, search } = parseTarget(request.target);
        return { status: 307, headers: { location: error.origin + path + search } };
      }
      return problemResponse("INTERNAL", failureResponse(error, node.log).message);
    }
  }

  #lacksTls(): boolean {
    return this.#connection.encryption === undefined && this.#node.requiresTls();
  }
}

/** A challenge would make the browser open its own login dialog over that of the console. */
function withoutChallenge(response: HttpResponse): HttpResponse {
  const { "www-authenticate": _challenge, ...headers } = response.headers ?? {};
  return { ...response, headers };
}

function methodNotAllowed(routes: readonly Route[]): HttpResponse {
  const allow = routes.map(({ method }) => (method === "GET" ? "GET, HEAD" : method)).join(", ");
  const response = problemResponse("METHOD_NOT_ALLOWED", `${routes[0]!.path} allows only ${allow}`);
  return { ...response, headers: { ...response.headers, allow } };
}
