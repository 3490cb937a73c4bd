/**
 * Refuses the parts of a request that would change its meaning, but that its route does not read. Other
 * headers are ordinary: browsers and proxies add them, and RFC 9110 lets a server ignore them.
 */
import type { HttpRequest } from "./connection/request.ts";
import { Problem } from "./problem.ts";
import type { Route } from "./route.ts";

/** The host and port of a URL with a scheme. */
const AUTHORITY = /^\w+:\/\/(?:[^/?@]*@)?([^/?]*)/;
/** With advice. A read that ignores one of these sends the whole current value, which is correct. */
const CONDITIONS = Object.entries({
  "If-Match": "put the condition into a command, or into compare of a transaction",
  "If-None-Match": "put the condition into a command, or into compare of a transaction",
  "If-Unmodified-Since": "keys have no modification time; use If-Match with the key's ETag",
});

/** Rejects with `Problem`. */
export async function refuseUnusedInput(request: HttpRequest, route: Route): Promise<void> {
  const fault =
    faultOfHost(request) ?? faultOfConditions(request, route) ?? (await faultOfBody(request, route));
  if (fault !== undefined) throw new Problem("BAD_REQUEST", fault);
}

function faultOfHost({ headers, isHttp11, target }: HttpRequest): string | undefined {
  const host = headers.get("host");
  if (host === undefined) return isHttp11 ? "HTTP/1.1 requires a Host header" : undefined;
  const authority = target.startsWith("/") ? undefined : AUTHORITY.exec(target)?.[1];
  if (authority === undefined || normalize(authority) === normalize(host)) return undefined;
  return "the host in the request line differs from the Host header; make them equal";
}

/** Proxies may send an empty body in chunks, so only its first byte tells whether there is one. */
async function faultOfBody(request: HttpRequest, { body, method, path }: Route): Promise<string | undefined> {
  if (body !== undefined) return undefined;
  const hasBody = request.headers.has("transfer-encoding")
    ? !(await request.readBody((chunk) => chunk.length === 0))
    : Number(request.headers.get("content-length")) > 0;
  return hasBody ? `${method} ${path} takes no body; put the parameters into the URL` : undefined;
}

function faultOfConditions({ headers }: HttpRequest, route: Route): string | undefined {
  const { method, path } = route;
  if (method === "GET") {
    const isUnused = headers.has("if-match") && route.headers?.["If-Match"] === undefined;
    return isUnused ? `GET ${path} takes no If-Match, because its response has no ETag` : undefined;
  }
  for (const [name, advice] of CONDITIONS) {
    if (headers.has(name.toLowerCase()) && route.headers?.[name] === undefined)
      return `${method} ${path} takes no ${name}: ${advice}`;
  }
  return undefined;
}

function normalize(authority: string): string {
  return authority.toLowerCase().replace(/:(80|443)$/, "");
}
