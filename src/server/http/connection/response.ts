export interface HttpResponse {
  readonly status: keyof typeof STATUS_TEXTS;
  /** The values must not contain line breaks. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | BodyStream;
}

/** A body whose next chunk is fetched when the client has read the last. */
export interface BodyStream {
  /** `undefined`: unknown. */
  readonly length: number | undefined;
  /** Resolves with a non-empty chunk, or with `undefined` at the end. A rejection aborts the connection. */
  next(): Promise<Uint8Array | undefined>;
}

export const STATUS_TEXTS = {
  200: "OK",
  204: "No Content",
  304: "Not Modified",
  307: "Temporary Redirect",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Content Too Large",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  503: "Service Unavailable",
  504: "Gateway Timeout",
  507: "Insufficient Storage",
} as const;

export interface Framing {
  readonly keepsAlive: boolean;
  readonly isChunked?: boolean;
  readonly omitsBody?: boolean;
}

const CRLF = Buffer.from("\r\n");

/** The head of a response, and its body unless that is a stream (RFC 9112). */
export function encodeResponse(
  { status, headers, body }: HttpResponse,
  wallMs: number,
  framing: Framing,
): Uint8Array {
  let head = `HTTP/1.1 ${status} ${STATUS_TEXTS[status]}\r\nDate: ${new Date(wallMs).toUTCString()}\r\n`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  const length = body === undefined ? 0 : body.length;
  if (framing.isChunked) head += "Transfer-Encoding: chunked\r\n";
  else if (length !== undefined && status !== 204 && status !== 304) head += `Content-Length: ${length}\r\n`;
  head += `Connection: ${framing.keepsAlive ? "keep-alive" : "close"}\r\n\r\n`;
  const content = body instanceof Uint8Array && !framing.omitsBody ? body : [];
  const bytes = Buffer.allocUnsafe(head.length + content.length);
  bytes.set(content, bytes.write(head, "latin1"));
  return bytes;
}

/** An empty chunk ends the body. */
export function encodeChunk(chunk: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from(chunk.length.toString(16)), CRLF, chunk, CRLF]);
}
