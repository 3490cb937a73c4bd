import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import type { ParameterName } from "./parameters.ts";
import type { ProblemStatus } from "./problem.ts";

/** One operation of the API. Dispatch, parameter checks and the OpenAPI description all follow from this. */
export interface Route {
  /** The `operationId` in OpenAPI. */
  readonly name: string;
  /** A GET route also serves HEAD. */
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** May end with `/{key}`. Then `query.key` is always set. */
  readonly path: string;
  readonly summary: string;
  /** The probes and the console's page need no login, and accept any host name and origin. */
  readonly isPublic?: true;
  readonly parameters: readonly ParameterName[];
  /** Replaces the usual descriptions of parameters. */
  readonly descriptions?: { readonly [Name in ParameterName]?: string };
  /** Descriptions of request headers, by name. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Content;
  /** By status. */
  readonly responses: Readonly<Record<number, Content>>;
  /** Error statuses besides those that every route can have. */
  readonly problems?: readonly ProblemStatus[];
  /** Throws `Problem` or `Redirect`. */
  serve(exchange: Exchange): HttpResponse | Promise<HttpResponse>;
}

export interface Content {
  readonly description: string;
  /** The media type; absent if there is no body. */
  readonly type?: string;
  /** A JSON Schema. */
  readonly schema?: object;
}

export const REDIRECTED: Content = {
  description:
    "Repeat the request at the leader, whose URL is in `Location`. The node forwards the request instead if the leader has no HTTP port, " +
    "or uses another scheme than the client.",
};
export const BYTES_SCHEMA = { $ref: "#/components/schemas/Bytes" } as const;
