import { faultOfConsistency } from "../../../protocol/client/consistency.ts";
import type { Caller } from "../../../protocol/client/request-context.ts";
import type { ReplySink, Routing } from "../../../protocol/client/request-handler.ts";
import { isWrite, REQUEST_KINDS } from "../../../protocol/client/request-kinds.ts";
import { bytesOfRequest, isDeferrable } from "../../../protocol/client/request-memory.ts";
import { withoutSiblings } from "../../../protocol/client/siblings.ts";
import { errorForClients } from "../../../protocol/errors.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Keyspace } from "../../../protocol/messages.ts";
import type { Connection } from "../../env/env.ts";
import type { Holding } from "../../memory/memory-account.ts";
import type { Permissions } from "../../security/permissions.ts";
import { type RequestRefusal, refusalOfKeyspace } from "../../security/request-rules.ts";
import { isDataRequest, isRedirected, recordRequest } from "../activity/sampled-requests.ts";
import { Bodies } from "./bodies.ts";
import type { HttpRequest } from "./connection/request.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { HttpDependencies } from "./dependencies.ts";
import { jsonLines } from "./json-lines.ts";
import type { Query } from "./parameters.ts";
import { contentHeaders, Problem, Redirect } from "./problem.ts";

type Client = Pick<Connection, "remote" | "encryption">;
type ResponseOf<Kind> = Extract<ClientResponse, { readonly kind: Kind }>;

/** One admitted HTTP request. Its route uses this object to send native requests as the client's user. */
export class Exchange {
  readonly node: HttpDependencies;
  readonly memory: Holding;
  readonly bodies: Bodies;
  readonly request: HttpRequest;
  readonly query: Query;
  /** `undefined`: no login was needed. */
  readonly caller: Caller | undefined;
  readonly client: Client;
  #isCounted = false;

  constructor(
    node: HttpDependencies,
    memory: Holding,
    request: HttpRequest,
    query: Query,
    caller: Caller | undefined,
    client: Client,
  ) {
    this.node = node;
    this.memory = memory;
    this.bodies = new Bodies(request, memory);
    this.request = request;
    this.query = query;
    this.caller = caller;
    this.client = client;
  }

  /** Executes a native request, which must not be shared. Rejects with `Problem` or `Redirect`. */
  async execute<Kind extends ClientResponse["kind"]>(
    request: ClientRequest,
    expected: Kind,
  ): Promise<ResponseOf<Kind>> {
    request.caller = this.caller;
    const redirects =
      (this.query.redirect ?? this.node.redirects) && REQUEST_KINDS[request.kind].target === "key";
    let response = await this.#send(request, redirects ? "redirect" : "forward", expected);
    if (redirects && response.kind === "error" && response.error === "NOT_LEADER") {
      const origin = response.leader && this.node.originOf(response.leader.node);
      // A client must not lose its encryption, and one without it may not trust the leader's certificate.
      if (origin?.startsWith(this.client.encryption === undefined ? "http:" : "https:"))
        throw new Redirect(origin);
      response = await this.#send(request, "forward", expected);
    } else if (redirects && response.kind === "error" && response.error === "CROSS_SHARD") {
      // Only a request that may be forwarded reaches the coordinator.
      response = await this.#send(request, "forward", expected);
    }
    if (!isRedirected(response)) this.#count(request);
    return this.#expect(response, request, expected);
  }

  /**
   * Executes a request on the node of `?node=`. The route must have authorized it. Rejects with `Problem`.
   */
  async askNode<Kind extends ClientResponse["kind"]>(
    request: ClientRequest,
    expected: Kind,
  ): Promise<ResponseOf<Kind>> {
    const response = await new Promise<ClientResponse>((resolve) => {
      this.node.askNode(this.query.node ?? this.node.self, request, {
        reply: (_, borrowed) => resolve(this.bodies.keep(borrowed)),
      });
    });
    return this.#expect(response, request, expected);
  }

  /**
   * The keyspace of `?keyspace=`; `undefined`: the default one. This node's own list comes first, because
   * leaderless keyspaces work while the system group has no majority. Only that group can tell that a
   * keyspace does not exist.
   */
  async keyspace(): Promise<Keyspace | undefined> {
    const { keyspace: name = DEFAULT_KEYSPACE } = this.query;
    if (name === DEFAULT_KEYSPACE) return undefined;
    this.authorize((permissions) => (permissions.mayUseKeyspace(name) ? undefined : refusalOfKeyspace(name)));
    for (const consistency of ["stale", "linearizable"] as const) {
      const { keyspaces } = await this.execute(
        { kind: "listKeyspaces", consistency, forwarded: false },
        "keyspaces",
      );
      const found = keyspaces.find((keyspace) => keyspace.name === name);
      if (found === undefined) continue;
      const fault = faultOfConsistency(found, this.query.consistency);
      if (fault !== undefined) throw new Problem("BAD_REQUEST", fault);
      return found;
    }
    throw new Problem("NO_KEYSPACE", `there is no keyspace "${name}"`);
  }

  /** Checks a permission that no native request checks. Logs a denial and throws `Problem`. */
  authorize(check: (permissions: Permissions) => RequestRefusal | undefined): void {
    if (this.caller === undefined) return;
    const { user } = this.caller;
    const denial = check(this.node.access.permissionsOf(user));
    if (denial === undefined) return;
    this.node.access.note({ reason: denial.reason, object: denial.object, user, client: this.client.remote });
    throw new Problem("DENIED", denial.message);
  }

  /** `dataBytes`: the size of the clients' data in `value`. */
  json(value: unknown, dataBytes = 0): HttpResponse {
    const body = this.bodies.send(jsonLines([value], dataBytes));
    return { status: 200, headers: contentHeaders("application/json"), body };
  }

  /** An HTTP request counts once, even if it takes several native requests, as a long scan does. */
  #count(request: ClientRequest): void {
    if (this.#isCounted || !isDataRequest(request)) return;
    this.#isCounted = true;
    if (this.node.sampler.isDue()) recordRequest(this.node.sampler, "http", request);
  }

  #expect<Kind>(response: ClientResponse, request: ClientRequest, expected: Kind): ResponseOf<Kind> {
    if (response.kind === "error") {
      const { error, message } = errorForClients(response);
      this.node.handler.countError?.(error);
      throw new Problem(error, message);
    }
    if (response.kind !== expected)
      throw new Error(`unexpected ${response.kind} in response to ${request.kind}`);
    return response as ResponseOf<Kind>;
  }

  async #send(
    request: ClientRequest,
    routing: Routing,
    expected: ClientResponse["kind"],
  ): Promise<ClientResponse> {
    const send = <Result>(accept: (borrowed: ClientResponse) => Result): Promise<Result> =>
      new Promise((resolve) => {
        const sink: ReplySink = {
          ordersWrites: true,
          defersReads: true,
          withdraws: (_, isDelayed) => isDelayed && this.request.hasLeft,
          reply: (_, response) =>
            resolve(accept(expected === "siblings" ? asSiblings(response) : withoutSiblings(response))),
        };
        this.node.handler.execute(request, sink, 0, routing);
      });
    if (isDeferrable(request)) return this.bodies.read(send);
    const keep = (borrowed: ClientResponse): ClientResponse => this.bodies.keep(borrowed);
    if (!isWrite(request)) return send(keep);
    const release = await this.node.writes.enter(bytesOfRequest(request));
    let response: ClientResponse | undefined;
    try {
      response = await send(keep);
      return response;
    } finally {
      release(response !== undefined && response.kind !== "error");
    }
  }
}

/** Outside keyspaces with siblings, a key has at most one value. */
function asSiblings(response: ClientResponse): ClientResponse {
  if (response.kind !== "value") return response;
  return {
    kind: "siblings",
    values: response.value === undefined ? [] : [response.value],
    context: new Uint8Array(0),
  };
}
