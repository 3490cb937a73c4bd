/** Tells an HTTP client on the main port where the HTTP API is. */
import { fromUtf8, utf8 } from "../lib/bytes.ts";

/** Only with a header after it: `PUT /a HTTP/1.1` alone is a valid inline command. */
const REQUEST_HEAD = /^[A-Z]+ \/\S* HTTP\/1\.[01]\r\n[\w-]+:/;
const INSPECTED_BYTES_MAX = 16 * 1024;
const EXPLANATION =
  "This port serves Flotilla and Redis clients. For the console, the HTTP API, metrics and probes, start the node with --http-port and use that port.\n";

export const WRONG_PORT_RESPONSE: Uint8Array = utf8(
  `HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: ${EXPLANATION.length}\r\nConnection: close\r\n\r\n${EXPLANATION}`,
);

/** Whether the first bytes of a connection are an HTTP request. */
export function isHttpRequest(bytes: Uint8Array): boolean {
  return REQUEST_HEAD.test(fromUtf8(bytes.subarray(0, INSPECTED_BYTES_MAX)));
}
