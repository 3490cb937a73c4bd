/** Describes the routes in OpenAPI 3.1. */
import { STATUS_TEXTS } from "./connection/response.ts";
import { PARAMETERS } from "./parameters.ts";
import { PROBLEM_JSON, type ProblemStatus } from "./problem.ts";
import type { Content, Route } from "./route.ts";

const COMMON_PROBLEMS: readonly ProblemStatus[] = [400, 401, 403, 500, 503, 504, 507];
const STRING = { type: "string" } as const;

const DESCRIPTION = `Every GET operation also supports HEAD. An unknown or repeated parameter is an error, and + in a query means a space.
A body with Content-Range or Content-Encoding is refused. Pipelined requests run one after the other.
A 401 has no WWW-Authenticate header if the request has X-Requested-With, so that a browser opens no dialog.
These requests are refused too: a condition or a body that the operation does not take; an HTTP/1.1 request \
without Host; and a full URL whose host differs from Host.`;

const CODES = `400: BAD_REQUEST, CROSS_SHARD, or COMMAND_FAILED for a Redis error. 401: UNAUTHENTICATED. 403: DENIED, also for a refused Host or Origin; READ_ONLY_COPY.
404: NO_KEY, NO_KEYSPACE, NO_ROUTE. 405: METHOD_NOT_ALLOWED. 409: WRONG_TYPE. 410: COMPACTED. 412: PRECONDITION_FAILED. 413: TOO_LARGE.
431: HEADERS_TOO_LARGE. 500: INTERNAL. 503: UNAVAILABLE, OVERLOADED, READ_ONLY, SHUTTING_DOWN, RESTORING. 504: TIMEOUT. 507: KEYSPACE_FULL.`;

const SCHEMAS = {
  Bytes: {
    description: "Text, or bytes that are not UTF-8.",
    oneOf: [STRING, { type: "object", required: ["base64"], properties: { base64: STRING } }],
  },
  Problem: {
    type: "object",
    required: ["title", "status", "detail", "code", "retryable", "outcome"],
    properties: {
      title: STRING,
      status: { type: "integer" },
      detail: STRING,
      code: { ...STRING, description: CODES },
      retryable: { type: "boolean", description: "The same request may succeed later." },
      outcome: { enum: ["notDone", "unknown"], description: "`unknown`: a write may have been applied." },
    },
  },
} as const;

export function openApiRoute(routes: () => readonly Route[]): Route {
  return {
    name: "getOpenApi",
    method: "GET",
    path: "/openapi.json",
    summary: "Describe this API",
    parameters: [],
    responses: { 200: { description: "An OpenAPI 3.1 document.", type: "application/json" } },
    serve: (exchange) => exchange.json(describeApi(routes(), exchange.node.version)),
  };
}

function describeApi(routes: readonly Route[], version: string): object {
  const paths: Record<string, object> = {};
  for (const route of routes) {
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: describeRoute(route) };
  }
  return {
    openapi: "3.1.0",
    info: { title: "Flotilla", version, description: DESCRIPTION },
    // A cluster without users needs no login.
    security: [{ basic: [] }, {}],
    paths,
    components: { schemas: SCHEMAS, securitySchemes: { basic: { type: "http", scheme: "basic" } } },
  };
}

function describeRoute(route: Route): object {
  const responses = { ...route.responses };
  const problems = route.isPublic ? ([400] as const) : [...COMMON_PROBLEMS, ...(route.problems ?? [])];
  for (const status of problems) {
    responses[status] = {
      description: STATUS_TEXTS[status],
      type: PROBLEM_JSON,
      schema: { $ref: "#/components/schemas/Problem" },
    };
  }
  const parameters = route.parameters.map((name) => {
    const { expected, type } = PARAMETERS[name];
    const description = route.descriptions?.[name] ?? PARAMETERS[name].description;
    const location = route.path.includes(`{${name}}`) ? { in: "path", required: true } : { in: "query" };
    return { name, ...location, description: `${description} Must be ${expected}.`, schema: { type } };
  });
  const headers = Object.entries(route.headers ?? {}).map(([name, description]) => ({
    name,
    in: "header",
    description,
    schema: STRING,
  }));
  return {
    operationId: route.name,
    summary: route.summary,
    security: route.isPublic && [],
    parameters: [...parameters, ...headers],
    requestBody: route.body && { required: true, ...describeContent(route.body) },
    responses: Object.fromEntries(
      Object.entries(responses).map(([status, content]) => [status, describeContent(content)]),
    ),
  };
}

function describeContent({ description, type, schema }: Content): object {
  return { description, content: type && { [type]: { schema } } };
}
