import { expect } from "bun:test";
import { bytesAsJson } from "../../src/lib/json-bytes.ts";
import type { NodeProcess } from "./node-process.ts";
import type { Word } from "./server/resp-client.ts";

export interface HttpResult {
  readonly status: number;
  readonly headers: Headers;
  readonly bytes: Uint8Array;
  readonly text: string;
  /** The parsed body, or empty if the body is not JSON. */
  readonly json: Readonly<Record<string, unknown>>;
}

type HeaderMap = Readonly<Record<string, string>>;

export interface OpenApi {
  readonly paths: Record<
    string,
    Record<
      string,
      { responses: Record<number, { content?: object }>; parameters: { name: string; in: string }[] }
    >
  >;
}

/**
 * An HTTP client that checks the status and media type of every response against the node's OpenAPI
 * description.
 */
export class HttpClient {
  readonly origin: string;
  readonly description: OpenApi;
  readonly #headers: HeaderMap;

  private constructor(origin: string, description: OpenApi, headers: HeaderMap) {
    this.origin = origin;
    this.description = description;
    this.#headers = headers;
  }

  static async connect(node: NodeProcess): Promise<HttpClient> {
    const origin = `http://127.0.0.1:${node.httpPort}`;
    return new HttpClient(origin, (await (await fetch(`${origin}/openapi.json`)).json()) as OpenApi, {});
  }

  with(headers: HeaderMap): HttpClient {
    return new HttpClient(this.origin, this.description, { ...this.#headers, ...headers });
  }

  as(user: string, password = "any"): HttpClient {
    return this.with({ authorization: `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}` });
  }

  /** `line`: the method and the target, such as `GET /v1/keys/a`. */
  async send(line: string, body: Word | ReadableStream | null = null): Promise<HttpResult> {
    const [method, target] = line.split(" ") as [string, string];
    const url = new URL(target, this.origin);
    const response = await fetch(url, { method, body, headers: this.#headers, redirect: "manual" });
    const { status, headers } = response;
    const bytes = await response.bytes();
    const text = Buffer.from(bytes).toString();
    const type = headers.get("content-type")?.split(";")[0];
    const json = method !== "HEAD" && /[/+]json$/.test(type ?? "") ? JSON.parse(text) : {};
    if (json.code !== "NO_ROUTE" && status !== 405) {
      const isKeyInQuery = url.searchParams.has("key") && url.pathname !== "/v1/watch";
      const path = `${url.pathname}${isKeyInQuery ? "/" : ""}`.replace(/^(\/v1\/\w+\/).*/, "$1{key}");
      const described =
        this.description.paths[path]?.[method.replace("HEAD", "GET").toLowerCase()]?.responses[status];
      expect(described && Object.keys(described.content ?? {}), `${line}: ${status} in OpenAPI`).toEqual(
        type === undefined ? [] : [type],
      );
    }
    return { status, headers, bytes, text, json };
  }

  async status(line: string, body: Word | null = null): Promise<number> {
    return (await this.send(line, body)).status;
  }

  command(words: readonly Word[], search = ""): Promise<HttpResult> {
    const items = words.map((word) => (typeof word === "string" ? word : bytesAsJson(word)));
    return this.send(`POST /v1/command${search}`, JSON.stringify(items));
  }
}
