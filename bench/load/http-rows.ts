/**
 * Loads for the HTTP API and for etcd's HTTP gateway. The connections are spread over all nodes. Requests are
 * encoded beforehand, so that the load generator takes little CPU time.
 */

import { utf8 } from "../../src/lib/bytes.ts";
import type { Row } from "../harness/harness.ts";
import { closedLoop, type Sample } from "../harness/meter.ts";
import { Nodes } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";
import { concurrently } from "../harness/timing.ts";
import { KEY_NAMES, preloadKeys } from "./cluster-load.ts";
import { LoadSocket } from "./load-socket.ts";
import { VALUE } from "./redis-rows.ts";

const CONNECTIONS = 64;

interface Operation {
  readonly request: (key: string) => Uint8Array;
  /** Text that every response must contain. */
  readonly expected: string;
}

export const HTTP_ROWS: readonly Row[] = [
  httpRow(
    "put",
    { request: (key) => encodeHttp("PUT", `/v1/keys/${key}`, VALUE), expected: "HTTP/1.1 204" },
    { request: (key) => toGateway("put", { key: btoa(key), value: btoa(VALUE) }), expected: "HTTP/1.1 200" },
  ),
  {
    ...httpRow(
      "get",
      { request: (key) => encodeHttp("GET", `/v1/keys/${key}`), expected: VALUE },
      { request: (key) => toGateway("range", { key: btoa(key) }), expected: btoa(VALUE) },
    ),
    prepare: (servers) => preloadKeys(servers, [utf8(VALUE)]),
  },
];

function httpRow(name: string, ours: Operation, etcd: Operation): Row {
  return {
    what: `${name}, ${CONNECTIONS} connections`,
    measure: (servers, seconds) => loadHttp(servers, servers instanceof Nodes ? ours : etcd, seconds),
  };
}

/** Rejects if more than 1% of the responses are not as expected. */
async function loadHttp(
  servers: Servers,
  { request, expected }: Operation,
  seconds: number,
): Promise<Sample> {
  const ports = servers instanceof Nodes ? servers.processes.map(({ httpPort }) => httpPort) : servers.ports;
  const requests = KEY_NAMES.map(request);
  using stack = new DisposableStack();
  const sockets = await concurrently(CONNECTIONS, async (i) =>
    stack.use(await LoadSocket.connect(ports[i % ports.length]!)),
  );
  const failures: string[] = [];
  let sent = 0;
  const sample = await closedLoop(servers, { clients: CONNECTIONS, seconds }, async (client) => {
    let response = "";
    await sockets[client]!.ask(requests[sent++ % requests.length]!, (chunk) => {
      response += chunk.toString("latin1");
      return isComplete(response);
    });
    if (response.includes(expected)) return 1;
    failures.push(response);
    return 0;
  });
  if (failures.length > sent / 100)
    throw new Error(`${failures.length} of ${sent} requests failed: ${failures[0]}`);
  return sample;
}

function toGateway(method: string, body: object): Uint8Array {
  return encodeHttp("POST", `/v3/kv/${method}`, JSON.stringify(body));
}

function encodeHttp(method: string, path: string, body = ""): Uint8Array {
  return utf8(
    `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

function isComplete(response: string): boolean {
  const headEnd = response.indexOf("\r\n\r\n");
  if (headEnd < 0) return false;
  if (response.includes("Transfer-Encoding: chunked")) return /\r\n0\r\n(.+\r\n)*\r\n$/.test(response);
  return response.length >= headEnd + 4 + Number(/Content-Length: (\d+)/i.exec(response)?.[1] ?? 0);
}
