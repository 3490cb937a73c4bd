/**
 * An S3 service in memory, on loopback, whose answers a test can fail, stall or lose. It does not check
 * signatures.
 */
import { BUCKET } from "./s3-server.ts";

export interface MockRequest {
  readonly method: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: Headers;
}

/**
 * `serve` executes the request. The result replaces the response; `undefined`: serve the request normally.
 */
export type Fault = (
  request: MockRequest,
  serve: () => Response,
) => Response | undefined | Promise<Response | undefined>;

/** Small, so that most lists have several pages. */
const LIST_PAGE = 2;
/** What Amazon sends while it joins the parts of an upload. */
export const XML_PROLOG = '<?xml version="1.0" encoding="UTF-8"?>\n   ';

export function s3Error(status: number, code: string): Response {
  return new Response(`<Error><Code>${code}</Code><Message>a message</Message></Error>`, { status });
}

export class MockS3 implements Disposable {
  fault: Fault = () => undefined;
  readonly objects = new Map<string, Uint8Array>();
  /** The parts of unfinished multipart uploads. */
  readonly uploads = new Map<string, Uint8Array[]>();
  #uploadCount = 0;
  readonly #server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    fetch: async (incoming) => {
      const { pathname, searchParams: query } = new URL(incoming.url);
      const key = decodeURIComponent(pathname.slice(BUCKET.length + 2));
      const request = { method: incoming.method, key, query, headers: incoming.headers };
      const body = await incoming.bytes();
      const serve = (): Response => this.#serve(request, body);
      return (await this.fault(request, serve)) ?? serve();
    },
  });
  /** The endpoint and the credentials, as environment variables. */
  readonly variables = {
    S3_ENDPOINT: `http://127.0.0.1:${this.#server.port}`,
    S3_ACCESS_KEY_ID: "dummy",
    S3_SECRET_ACCESS_KEY: "dummy",
  };

  [Symbol.dispose](): void {
    void this.#server.stop(true);
  }

  #serve(request: MockRequest, body: Uint8Array): Response {
    const { method, key, query, headers } = request;
    if (key === "") return this.#list(query);
    if (query.has("uploads") || query.has("uploadId")) return this.#multipart(request, body);
    if (method === "PUT") return this.#store(request, body);
    const object = this.objects.get(key);
    if (method === "DELETE") {
      this.objects.delete(key);
      return new Response(null, { status: 204 });
    }
    if (object === undefined) return s3Error(404, "NoSuchKey");
    const [first, last] = headers.get("range")?.match(/\d+/g)?.map(Number) ?? [];
    if (first === undefined) return new Response(object, { headers: { etag: tagOf(object) } });
    if (first >= object.length) return s3Error(416, "InvalidRange");
    return new Response(object.subarray(first, last! + 1), { status: 206 });
  }

  #store({ key, headers }: MockRequest, content: Uint8Array): Response {
    const old = this.objects.get(key);
    const isRefused = headers.has("if-match")
      ? headers.get("if-match") !== (old && tagOf(old))
      : headers.has("if-none-match") && old !== undefined;
    if (isRefused) return s3Error(412, "PreconditionFailed");
    this.objects.set(key, content);
    return new Response("", { headers: { etag: tagOf(content) } });
  }

  #multipart(request: MockRequest, body: Uint8Array): Response {
    const { method, query } = request;
    const id = query.get("uploadId") ?? `upload+${++this.#uploadCount}`;
    if (query.has("uploads")) {
      this.uploads.set(id, []);
      return new Response(
        `<InitiateMultipartUploadResult><UploadId>${id}</UploadId></InitiateMultipartUploadResult>`,
      );
    }
    const parts = this.uploads.get(id);
    if (parts === undefined) return s3Error(404, "NoSuchUpload");
    if (method === "PUT") {
      parts[Number(query.get("partNumber")) - 1] = body;
      return new Response("", { headers: { etag: tagOf(body) } });
    }
    const response =
      method === "POST" ? this.#store(request, Buffer.concat(parts)) : new Response(null, { status: 204 });
    if (response.ok) this.uploads.delete(id);
    return response.status === 200 ? new Response(`${XML_PROLOG}<CompleteMultipartUploadResult/>`) : response;
  }

  #list(query: URLSearchParams): Response {
    const prefix = query.get("prefix") ?? "";
    const children = [...this.objects.keys()]
      .filter((key) => key.startsWith(prefix))
      .map((key) => prefix + key.slice(prefix.length).replace(/\/.*/, "/"));
    const rest = [...new Set(children)]
      .sort()
      .filter((path) => path > (query.get("continuation-token") ?? ""));
    const page = rest.slice(0, LIST_PAGE).map((path) => Bun.escapeHTML(path));
    const items = page.map((path) =>
      path.endsWith("/")
        ? `<CommonPrefixes><Prefix>${path}</Prefix></CommonPrefixes>`
        : `<Contents><Key>${path}</Key></Contents>`,
    );
    const isTruncated = rest.length > LIST_PAGE;
    const next = isTruncated ? `<NextContinuationToken>${page.at(-1)}</NextContinuationToken>` : "";
    return new Response(
      `<ListBucketResult><Prefix>${Bun.escapeHTML(prefix)}</Prefix><IsTruncated>${isTruncated}</IsTruncated>${next}${items.join("")}</ListBucketResult>`,
    );
  }
}

function tagOf(content: Uint8Array): string {
  return `"${Bun.hash(content).toString(16)}"`;
}
