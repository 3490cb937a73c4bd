/**
 * HTTP through `Bun.serve`. A running server can neither change its certificate nor limit its connections. The listener
 * therefore replaces its server when the certificate has changed, and when the process is about to run out of file
 * descriptors, which storage and replication need more urgently.
 */
import { closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { formatAddress } from "../lib/address.ts";
import { listenError } from "./bun-transport.ts";
import type { HttpHandler, HttpListener, HttpTransport, Log } from "./env.ts";
import { codeOf } from "./file-errors.ts";
import type { TlsSource, TlsTexts } from "./system-certificates.ts";

type Server = Bun.Server<undefined>;

const CHECK_MS = 100;
/** Fewer than a node leaves unused when its main port is full. */
const FREE_DESCRIPTORS_MIN = 32;

export function bunHttp(log: Log, openFilesMax: number, tls?: TlsSource): HttpTransport {
  return {
    listen: (host, port, handler, idleMsMax) =>
      new BunHttpListener((texts) => serve(host, port, handler, idleMsMax, texts), log, openFilesMax, tls),
  };
}

function serve(host: string, port: number, handler: HttpHandler, idleMsMax: number, tls?: TlsTexts): Server {
  try {
    return Bun.serve({
      hostname: host,
      port,
      development: false,
      // Outside development mode, Bun would otherwise share the port with another process.
      reusePort: false,
      idleTimeout: Math.ceil(idleMsMax / 1000),
      // The handler enforces the limits, because Bun's own 413 has no explanation.
      maxRequestBodySize: Number.MAX_SAFE_INTEGER,
      ...(tls === undefined ? {} : { tls: { cert: tls.cert, key: tls.key } }),
      fetch: (request, server) =>
        handler(request, () => {
          const remote = server.requestIP(request);
          return remote === null ? "" : formatAddress({ host: remote.address, port: remote.port });
        }),
      error(error) {
        queueMicrotask(() => {
          throw error;
        });
        return new Response(null, { status: 500 });
      },
    });
  } catch (error) {
    throw listenError(host, port, error);
  }
}

class BunHttpListener implements HttpListener {
  readonly #serve: (tls: TlsTexts | undefined) => Server;
  readonly #log: Log;
  readonly #timer: ReturnType<typeof setInterval>;
  /** Replaced servers that still have requests in flight, and when each has finished. */
  readonly #draining = new Map<Server, Promise<unknown>>();
  /** `undefined`: the port could not be reopened; the next check tries again. */
  #server: Server | undefined;
  #texts: TlsTexts | undefined;
  #wasShort = false;

  constructor(serve: (tls: TlsTexts | undefined) => Server, log: Log, openFilesMax: number, tls?: TlsSource) {
    this.#serve = serve;
    this.#log = log;
    this.#texts = tls?.texts;
    this.#server = serve(this.#texts);
    this.#timer = setInterval(() => this.#check(tls?.texts, isShortOfDescriptors(openFilesMax)), CHECK_MS);
  }

  async close(graceMs: number): Promise<void> {
    clearInterval(this.#timer);
    this.#retire();
    const { promise: expired, resolve } = Promise.withResolvers<void>();
    const deadline = setTimeout(resolve, graceMs);
    await Promise.race([Promise.all(this.#draining.values()), expired]);
    clearTimeout(deadline);
    this.#disconnect();
  }

  #check(texts: TlsTexts | undefined, isShort: boolean): void {
    if (isShort && !this.#wasShort) {
      this.#log.warn("closing all HTTP connections: few file descriptors are left; raise `ulimit -n`");
    }
    this.#wasShort = isShort;
    const wasOpen = this.#server !== undefined;
    if (wasOpen && !isShort && texts === this.#texts) return;
    this.#retire();
    if (isShort) this.#disconnect();
    this.#texts = texts;
    try {
      this.#server = this.#serve(texts);
    } catch (error) {
      if (wasOpen) this.#log.error("cannot reopen the HTTP port; retrying", { error });
    }
  }

  #retire(): void {
    const server = this.#server;
    if (server === undefined) return;
    this.#server = undefined;
    this.#draining.set(
      server,
      server.stop().then(() => this.#draining.delete(server)),
    );
  }

  #disconnect(): void {
    for (const server of this.#draining.keys()) void server.stop(true);
  }
}

/** POSIX assigns the lowest free descriptor, so all below it are in use. */
function isShortOfDescriptors(openFilesMax: number): boolean {
  try {
    const lowestFree = openSync(devNull, "r");
    closeSync(lowestFree);
    return openFilesMax - lowestFree < FREE_DESCRIPTORS_MIN;
  } catch (error) {
    return codeOf(error) === "EMFILE";
  }
}
