import type { DirectQuery } from "../../../protocol/client/direct-query.ts";
import type { ReplySink, RequestHandler, Routing } from "../../../protocol/client/request-handler.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Get,
  NO_SESSION,
  type Topology,
} from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { Server } from "../../../src/server/server.ts";

export interface HeldRequest {
  readonly request: ClientRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly routing: Routing;
}

/** Passes requests to a real node. A test can count them, delay them or make them fail. */
export class Interceptor implements RequestHandler {
  executed = 0;
  /** While set, requests wait here until the test releases them. */
  held: HeldRequest[] | undefined;
  /** While set, the response to every request except `topology`. */
  answer: ClientResponse | undefined;
  /** While set, replaces the node's own topology. */
  topology: Topology | undefined;
  /** While set, gets the requests for the Redis clients of the other nodes in `topology`. */
  askRedisClients: Server["askRedisClients"] | undefined;
  readonly #node: RequestHandler;

  constructor(node: RequestHandler) {
    this.#node = node;
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    this.executed++;
    if (request.kind === "redisClients" && this.askRedisClients !== undefined) {
      this.askRedisClients(request, sink, requestId);
      return;
    }
    // The server relies on getting the topology at once.
    const mayWait = request.kind !== "topology" && request.kind !== "redisClients";
    if (mayWait && this.held !== undefined) this.held.push({ request, sink, requestId, routing });
    else this.release({ request, sink, requestId, routing });
  }

  answerAtOnce(request: Get | DirectQuery): ClientResponse | undefined {
    // Under a replaced topology, the node may not be the leader that it really is.
    if (this.held !== undefined || this.answer !== undefined || this.topology !== undefined) return undefined;
    const response = this.#node.answerAtOnce?.(request);
    if (response !== undefined) this.executed++;
    return response;
  }

  release({ request, sink, requestId, routing }: HeldRequest): void {
    const { answer, topology } = this;
    if (request.kind === "topology" && topology !== undefined) {
      const isKnown = request.known === topology.view;
      sink.reply(requestId, isKnown ? { kind: "unchanged" } : { kind: "topology", topology });
    } else if (request.kind !== "topology" && answer !== undefined) sink.reply(requestId, answer);
    else this.#node.execute(request, sink, requestId, routing);
  }

  /**
   * Sends a request of the test itself, which is not intercepted. Rejects unless the response has the given
   * kind.
   */
  async send<Kind extends ClientResponse["kind"]>(
    request: ClientRequest,
    kind: Kind,
  ): Promise<Extract<ClientResponse, { kind: Kind }>> {
    const response = await new Promise<ClientResponse>((resolve) => {
      this.#node.execute(request, { reply: (_id, found) => resolve(structuredClone(found)) }, 0, "forward");
    });
    if (response.kind !== kind) throw new Error(`${request.kind} returned ${Bun.inspect(response)}`);
    return response as Extract<ClientResponse, { kind: Kind }>;
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    await this.send(
      { kind: "put", stamp: NO_SESSION, key: utf8(key), value, condition: "always" },
      "boolean",
    );
  }

  async putAll(count: number, entry: (i: number) => [key: string, value: Uint8Array]): Promise<void> {
    await Promise.all(Array.from({ length: count }, (_, i) => this.put(...entry(i))));
  }

  async delete(...keys: string[]): Promise<void> {
    await Promise.all(
      keys.map((key) => this.send({ kind: "delete", stamp: NO_SESSION, key: utf8(key) }, "boolean")),
    );
  }

  async ownTopology(): Promise<Topology> {
    return (await this.send({ kind: "topology", known: undefined, subscribe: false }, "topology")).topology;
  }

  /** The first thousand keys of the default keyspace. */
  async keys(): Promise<string[]> {
    const range = { start: new Uint8Array(0), end: undefined, limit: 1000, shard: undefined };
    const scan = { kind: "scan", ...range, keysOnly: true, consistency: "linearizable" } as const;
    return (await this.send(scan, "entries")).entries.map(({ key }) => fromUtf8(key));
  }

  async createKeyspace(name: string): Promise<void> {
    await this.send({ kind: "createKeyspace", name, mode: "raft", token: 1, forwarded: false }, "integer");
  }
}
