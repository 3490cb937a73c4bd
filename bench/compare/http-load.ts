/**
 * A closed loop of HTTP/1.1 clients. Requests are encoded beforehand, so that the load generator takes little
 * CPU time.
 */
import type { Sample } from "./report.ts";

export interface HttpLoad {
  readonly ports: readonly number[];
  /** Sent in turn. Each is sent at least once. */
  readonly requests: readonly Uint8Array[];
  /** Text that every response must contain. */
  readonly expected: string;
  readonly connections: number;
  readonly seconds: number;
}

const RESPONSE_SECONDS_MAX = 15;

export function encodeHttp(method: string, path: string, body = ""): Uint8Array {
  return Buffer.from(
    `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

/** Rejects if more than 1% of the responses are not as expected. */
export async function loadHttp(
  { ports, requests, expected, connections, seconds }: HttpLoad,
  cpuSeconds: () => number,
): Promise<Sample> {
  const cpuBefore = cpuSeconds();
  const startMs = performance.now();
  let sent = 0;
  let succeeded = 0;
  let failure = "";
  const next = (response?: string): Uint8Array | undefined => {
    if (response?.includes(expected)) succeeded++;
    else failure = response ?? failure;
    const isOver = sent >= requests.length && performance.now() > startMs + seconds * 1000;
    return isOver ? undefined : requests[sent++ % requests.length];
  };
  await Promise.all(Array.from({ length: connections }, (_, i) => runClient(ports[i % ports.length]!, next)));
  if (succeeded < 0.99 * sent) throw new Error(`${sent - succeeded} of ${sent} requests failed: ${failure}`);
  return {
    opsPerSecond: (succeeded * 1000) / (performance.now() - startMs),
    cpuMicros: ((cpuSeconds() - cpuBefore) * 1e6) / succeeded,
  };
}

function runClient(port: number, next: (response?: string) => Uint8Array | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    let received = "";
    const send = (socket: Bun.Socket, request: Uint8Array | undefined): void => {
      received = "";
      socket.timeout(RESPONSE_SECONDS_MAX);
      if (request !== undefined) socket.write(request);
      else {
        resolve();
        socket.end();
      }
    };
    Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        open: (socket) => send(socket, next()),
        data(socket, bytes) {
          received += bytes.toString("latin1");
          if (isComplete(received)) send(socket, next(received));
        },
        timeout: (socket) => socket.terminate(),
        close: () => reject(new Error(`no response from port ${port}`)),
      },
    }).catch(reject);
  });
}

function isComplete(response: string): boolean {
  const headEnd = response.indexOf("\r\n\r\n");
  if (headEnd < 0) return false;
  if (response.includes("Transfer-Encoding: chunked")) return /\r\n0\r\n(.+\r\n)*\r\n$/.test(response);
  return response.length >= headEnd + 4 + Number(/Content-Length: (\d+)/i.exec(response)?.[1] ?? 0);
}
