/** Warns about requests that RFC 9110 and RFC 9112 would refuse, but that existing programs may depend on. */
import type { Log } from "../../env/env.ts";
import type { HttpRequest } from "./connection/request.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Route } from "./route.ts";

const CONDITIONS = ["If-Match", "If-None-Match"];
/** The host and port of a URL with a scheme. */
const AUTHORITY = /^\w+:\/\/(?:[^/?@]*@)?([^/?]*)/;

export class Warnings {
  readonly #log: Pick<Log, "warn">;
  /** The texts hold nothing that a client has sent, so there are only a few. */
  readonly #logged = new Set<string>();

  constructor(log: Pick<Log, "warn">) {
    this.#log = log;
  }

  /** Adds the warnings about a request to its response as `Warning` headers. The log gets each text once. */
  add(response: HttpResponse, request: HttpRequest, route: Route, client: string): HttpResponse {
    const texts = route.isPublic ? [] : warningsAbout(request, route);
    if (texts.length === 0) return response;
    for (const text of texts) {
      if (!this.#logged.has(text)) this.#log.warn(text, { client });
      this.#logged.add(text);
    }
    const warning = texts.map((text) => `299 - "${text}"`).join(", ");
    return { ...response, headers: { ...response.headers, warning } };
  }
}

function warningsAbout({ headers, isHttp11, target }: HttpRequest, { method, path }: Route): string[] {
  const texts: string[] = [];
  const host = headers.get("host");
  const authority = target.startsWith("/") ? undefined : AUTHORITY.exec(target)?.[1];
  if (host === undefined && isHttp11) texts.push("the request has no Host header, which HTTP/1.1 requires");
  if (host !== undefined && authority !== undefined && normalize(authority) !== normalize(host))
    texts.push("the host in the request line differs from the Host header, and is ignored");
  for (const name of method === "POST" ? CONDITIONS : []) {
    if (headers.has(name.toLowerCase()))
      texts.push(`POST ${path} ignores ${name}; put the condition into the command or into compare`);
  }
  return texts;
}

function normalize(authority: string): string {
  return authority.toLowerCase().replace(/:(80|443)$/, "");
}
