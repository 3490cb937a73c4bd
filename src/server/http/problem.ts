/** Errors of the HTTP API, as problem details (RFC 9457). */

import { ERRORS, type ErrorName } from "../../../protocol/errors.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type HttpResponse, STATUS_TEXTS } from "./connection/response.ts";

/** The errors that only HTTP has, with their status. None is retryable. */
const HTTP_ERRORS = {
  COMMAND_FAILED: 400,
  NO_KEY: 404,
  NO_ROUTE: 404,
  METHOD_NOT_ALLOWED: 405,
  PRECONDITION_FAILED: 412,
  HEADERS_TOO_LARGE: 431,
} as const;

export type ProblemCode = ErrorName | keyof typeof HTTP_ERRORS;

/** The status of other errors follows from their outcome, and from whether they are retryable. */
const STATUSES: Partial<Record<ProblemCode, ProblemStatus>> = {
  ...HTTP_ERRORS,
  UNAUTHENTICATED: 401,
  DENIED: 403,
  NO_KEYSPACE: 404,
  WRONG_TYPE: 409,
  COMPACTED: 410,
  TOO_LARGE: 413,
  INTERNAL: 500,
  RESTORING: 503,
  KEYSPACE_FULL: 507,
  READ_ONLY_COPY: 403,
};

export type ProblemStatus = Exclude<HttpResponse["status"], 200 | 204 | 304 | 307>;
export const PROBLEM_JSON = "application/problem+json";

/** `mayBeApplied`: the outcome is unknown, whatever `code` usually means. */
export function problemResponse(code: ProblemCode, detail: string, mayBeApplied = false): HttpResponse {
  const usual = code in ERRORS ? ERRORS[code as ErrorName] : { retryable: false, outcome: "notDone" };
  const { retryable } = usual;
  const outcome = mayBeApplied ? "unknown" : usual.outcome;
  const status = STATUSES[code] ?? (outcome === "unknown" ? 504 : retryable ? 503 : 400);
  const headers = contentHeaders(PROBLEM_JSON);
  if (status === 401) headers["www-authenticate"] = 'Basic realm="Flotilla", charset="UTF-8"';
  if (status === 503) headers["retry-after"] = "1";
  const problem = { title: STATUS_TEXTS[status], status, detail, code, retryable, outcome };
  return { status, headers, body: utf8(`${JSON.stringify(problem)}\n`) };
}

/** A 304 must repeat these (RFC 9110 §15.4.5). */
export const CACHE_HEADERS = { "cache-control": "no-cache" } as const;

/** A browser must not interpret content as another type, and a cache must not reuse it without asking. */
export function contentHeaders(type: string): Record<string, string> {
  return { "content-type": type, "x-content-type-options": "nosniff", ...CACHE_HEADERS };
}

/** Ends a request with an error response. */
export class Problem extends Error {
  override readonly name = "Problem";
  readonly code: ProblemCode;
  constructor(code: ProblemCode, detail: string) {
    super(detail);
    this.code = code;
  }
}

/** Ends a request with a redirect to the node at `origin`. */
export class Redirect extends Error {
  override readonly name = "Redirect";
  readonly origin: string;
  constructor(origin: string) {
    super(`redirect to ${origin}`);
    this.origin = origin;
  }
}
