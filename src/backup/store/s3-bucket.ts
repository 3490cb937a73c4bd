/**
 * Sends requests to one bucket. Each attempt has a deadline, and passing failures are retried with
 * exponential backoff. Bun's own S3 client has neither, and cannot cancel a request.
 */
import { AwsV4Signer } from "aws4fetch";
import type { Timer } from "../../env/env.ts";
import { shorten } from "../../lib/printable-text.ts";
import { type Job, JobError, waited } from "../../migration/job.ts";
import { S3Conditions } from "./s3-conditions.ts";
import { isGatewayPage } from "./s3-gateway-page.ts";
import { S3Xml } from "./s3-xml.ts";

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Empty if there is none. */
  readonly sessionToken: string;
  readonly region: string;
}

export interface S3Request {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** Empty for the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** How long the service may send nothing, if it needs longer than usual. */
  readonly silenceMs?: number;
  /** The root element of a successful response. */
  readonly result?: string;
}

export interface S3Response {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** The headers with the hashes of a request's body. */
type Digests = Readonly<Record<string, string>>;

/** The service has answered with an error. */
export class S3Error extends Error {
  override readonly name = "S3Error";
  readonly status: number;
  /** Such as `NoSuchKey`; empty if the response has none. */
  readonly code: string;

  constructor(status: number, body: Uint8Array) {
    const xml = new S3Xml(body);
    const [code = ""] = xml.texts("Code");
    const [message] = xml.texts("Message");
    const answer = `S3 answered ${status} ${shorten(code)}`.trim();
    super(message === undefined ? answer : `${answer}: ${shorten(message, 300)}`);
    this.status = status;
    this.code = code;
  }
}

/** An attempt fails if it receives nothing for this long. */
const SILENCE_MS = 30_000;
/** The progress of an upload is not visible, so its deadline allows for this rate: 64 kB/s. */
const UPLOAD_BYTES_PER_MS = 64;
/**
 * How long a request is repeated after its first failure. A service that has never answered probably has a
 * wrong address.
 */
const PATIENCE_MS = 120_000;
const FIRST_PATIENCE_MS = 5000;
const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 4000;
/**
 * After Ctrl-C, a job still writes its last changes or deletes its files. Each request then has this much
 * time.
 */
const GRACE_MS = 5000;
/** Single failures are normal. */
const FAILURES_BEFORE_WARNING = 3;

const REDIRECTS_MAX = 5;

/**
 * A gateway may redirect to a maintenance page for a while. Cloudflare reports an unreachable service with
 * 520 to 524.
 */
const TRANSIENT_STATUSES = [302, 303, 408, 429, 500, 502, 503, 504, 509, 520, 521, 522, 523, 524];
const TRANSIENT_CODES = [
  "InternalError",
  "ConditionalRequestConflict",
  "OperationAborted",
  // The body was damaged in transit.
  "IncompleteBody",
  "BadDigest",
  "XAmzContentSHA256Mismatch",
  // Amazon's SDK repeats these (botocore, retries/standard.py).
  "RequestTimeout",
  "RequestTimeoutException",
  "PriorRequestNotComplete",
  "SlowDown",
  "Throttling",
  "ThrottlingException",
  "ThrottledException",
  "RequestThrottled",
  "RequestThrottledException",
  "TooManyRequestsException",
  "RequestLimitExceeded",
  "BandwidthLimitExceeded",
  "LimitExceededException",
];

export class S3Bucket {
  readonly conditions: S3Conditions;
  readonly #job: Job;
  readonly #url: string;
  readonly #credentials: S3Credentials;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #hasAnswered = false;
  #hasSucceeded = false;

  /** `url`: that of the bucket, without a slash at its end. */
  constructor(job: Job, url: string, credentials: S3Credentials) {
    this.conditions = new S3Conditions(job);
    this.#job = job;
    this.#url = url;
    this.#credentials = credentials;
  }

  /**
   * The request must be safe to repeat. Throws `S3Error`, an error of the connection, or `JobError` with the
   * code INTERRUPTED.
   */
  async send(request: S3Request): Promise<S3Response> {
    const { env, signal } = this.#job;
    const interrupted = new AbortController();
    let grace: Timer | undefined;
    const beginGrace = (): void => {
      grace = env.clock.timer(GRACE_MS, () =>
        interrupted.abort(new JobError("INTERRUPTED", "interrupted while waiting for S3")),
      );
    };
    if (signal.aborted) beginGrace();
    else signal.addEventListener("abort", beginGrace);
    try {
      return await this.#persist(request, interrupted.signal);
    } finally {
      signal.removeEventListener("abort", beginGrace);
      grace?.cancel();
    }
  }

  async #persist(request: S3Request, interrupted: AbortSignal): Promise<S3Response> {
    const { clock, random } = this.#job.env;
    const digests = digestsOf(request);
    let firstFailureMs: number | undefined;
    for (let attempts = 1; ; attempts++) {
      try {
        return await this.#attempt(request, digests, interrupted);
      } catch (error) {
        interrupted.throwIfAborted();
        if (!isTransient(error)) throw error;
        const { message } = error as Error;
        firstFailureMs ??= clock.nowMs();
        if (clock.nowMs() - firstFailureMs >= (this.#hasAnswered ? PATIENCE_MS : FIRST_PATIENCE_MS))
          throw new Error(`${message} (${attempts} attempts)${this.#adviceOnAddress()}`, { cause: error });
        if (attempts === FAILURES_BEFORE_WARNING && this.#hasAnswered)
          this.#job.warn(`warning: ${message}; trying again for up to ${PATIENCE_MS / 60_000} minutes`);
      }
      const backoffMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** (attempts - 1));
      await waited(this.#job, backoffMs - random.below(backoffMs / 2), interrupted);
      interrupted.throwIfAborted();
    }
  }

  #adviceOnAddress(): string {
    return this.#hasAnswered
      ? ""
      : `; ${new URL(this.#url).origin} has never answered, so check AWS_ENDPOINT_URL`;
  }

  async #attempt(request: S3Request, digests: Digests, interrupted: AbortSignal): Promise<S3Response> {
    const { clock } = this.#job.env;
    const { method, body, silenceMs = SILENCE_MS } = request;
    const url = this.#urlOf(request);
    const headers = await this.#signedHeaders(request, url, digests);
    const timedOut = new AbortController();
    const watch = (delayMs: number): Timer =>
      clock.timer(delayMs, () =>
        timedOut.abort(new Error(`timed out: S3 sent nothing for ${Math.round(delayMs / 1000)} seconds`)),
      );
    let deadline = watch(silenceMs + (body?.length ?? 0) / UPLOAD_BYTES_PER_MS);
    try {
      const response = await fetchWithSameMethod(url, {
        method,
        headers,
        body,
        signal: AbortSignal.any([interrupted, timedOut.signal]),
      });
      this.#hasAnswered = true;
      const pieces: Uint8Array[] = [];
      for await (const piece of response.body ?? []) {
        deadline.cancel();
        deadline = watch(silenceMs);
        pieces.push(piece);
      }
      const content = Buffer.concat(pieces);
      if (isGatewayPage(request, response, content, this.#hasSucceeded))
        throw new Error("a gateway answered with its own page instead of the data of S3");
      // The completion of a multipart upload reports a late failure with the status 200.
      if (!response.ok || (method === "POST" && content.includes("<Error>")))
        throw new S3Error(response.status, content);
      const received = { headers: response.headers, body: content };
      requireConfirmation(request, received);
      this.#hasSucceeded = true;
      return received;
    } catch (error) {
      throw timedOut.signal.reason ?? error;
    } finally {
      deadline.cancel();
    }
  }

  async #signedHeaders({ method, headers }: S3Request, url: URL, digests: Digests): Promise<Headers> {
    const signed = await new AwsV4Signer({
      ...this.#credentials,
      service: "s3",
      cache: this.#signingKeys,
      method,
      url: url.href,
      headers: digests,
      datetime: new Date(this.#job.env.clock.wallMs()).toISOString().replaceAll(/[-:]|\.\d+/g, ""),
    }).sign();
    return new Headers({ ...headers, ...signed.headers.toJSON() });
  }

  #urlOf({ key, query = {} }: S3Request): URL {
    const parameters = Object.keys(query)
      .sort()
      .map((name) => `${name}=${uriEncode(query[name]!)}`);
    // A URL resolves the segments "." and "..", which are ordinary text in a key. An escaped slash after them
    // prevents that.
    const path = key
      .split("/")
      .map(uriEncode)
      .join("/")
      .replaceAll(/(?<=(?:^|\/)\.\.?)\//g, "%2F");
    const url = new URL(`${this.#url}/${path}`);
    url.search = parameters.join("&");
    return url;
  }
}

/**
 * The service compares the body with these, so it detects damage in transit. A bucket with Object Lock
 * refuses an object or a part without the MD5 hash.
 */
function digestsOf({ method, body = new Uint8Array(0) }: S3Request): Digests {
  const signed = { "x-amz-content-sha256": Bun.SHA256.hash(body, "hex") };
  return method === "PUT" ? { ...signed, "content-md5": Bun.MD5.hash(body, "base64") } : signed;
}

/**
 * Follows only the redirects that keep the method. `fetch` would turn a write into a GET, and report the
 * success of that.
 */
async function fetchWithSameMethod(
  url: URL,
  init: RequestInit & { readonly headers: Headers },
): Promise<Response> {
  if (init.method === "GET" || init.method === "HEAD") return fetch(url, init);
  for (let redirects = 0; ; redirects++) {
    const response = await fetch(url, { ...init, redirect: "manual" });
    const location = [307, 308].includes(response.status) ? response.headers.get("location") : null;
    if (location === null || redirects === REDIRECTS_MAX) return response;
    await response.body?.cancel();
    const next = new URL(location, url);
    if (next.origin !== url.origin) init.headers.delete("authorization");
    url = next;
  }
}

/**
 * The status 200 does not prove a write: a gateway may send it with its own page, and S3 sends it before it
 * joins the parts of an upload.
 */
function requireConfirmation({ method, result }: S3Request, { headers, body }: S3Response): void {
  if (method === "PUT" && !headers.has("etag"))
    throw new Error("S3 did not confirm the write: the response has no ETag");
  if (result !== undefined && new S3Xml(body).name !== result)
    throw new Error(`S3 did not confirm the write: the response has no ${result}`);
}

/** Escapes all but the unreserved characters of RFC 3986. */
function uriEncode(text: string): string {
  return encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** Any failure without an answer may pass. */
function isTransient(error: unknown): boolean {
  return (
    !(error instanceof S3Error) ||
    TRANSIENT_STATUSES.includes(error.status) ||
    TRANSIENT_CODES.includes(error.code)
  );
}
