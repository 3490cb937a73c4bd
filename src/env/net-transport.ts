/**
 * Outgoing connections through `node:net`, for the client library on Node. Bun has it too, but its own
 * sockets (`bun-transport.ts`) cost less.
 */
import { connect, isIP, Socket } from "node:net";
import { connect as connectWithTls, type TLSSocket } from "node:tls";
import { formatAddress } from "../lib/address.ts";
import { connectError, tlsError } from "./connect-error.ts";
import { ConnectError, type Connection, type ConnectionHandler, type Transport } from "./env.ts";
import { isMovedNode, type TlsTexts } from "./system-certificates.ts";

/** After this much silence the kernel starts to send keep-alive probes. */
const KEEP_ALIVE_MS = 60_000;

/**
 * `tls`: encrypt all connections. `finishStallMs`: how long a connection that is finishing waits for the
 * other side before it is destroyed.
 */
export function netTransport(tls?: TlsTexts, finishStallMs = 5_000): Pick<Transport, "connect"> {
  return { connect: (host, port, handler) => new NetConnection(host, port, handler, tls, finishStallMs) };
}

/**
 * After `finish` or `destroy` the handler only gets `closed`. Without an `ended` handler, the connection
 * finishes when the other side does.
 */
class NetConnection implements Connection {
  readonly remote: string;
  state: unknown = undefined;
  readonly #socket: Socket;
  readonly #finishStallMs: number;
  #isOpen = false;
  #isFinishing = false;
  #failure: Error | undefined;

  constructor(
    host: string,
    port: number,
    handler: ConnectionHandler,
    tls: TlsTexts | undefined,
    finishStallMs: number,
  ) {
    this.remote = formatAddress({ host, port });
    this.#finishStallMs = finishStallMs;
    const options = { host, port, allowHalfOpen: true };
    const opened = (): void => {
      this.#isOpen = true;
      if (!this.#isFinishing) handler.opened(this);
    };
    let socket: Socket;
    try {
      socket = tls === undefined ? connect(options, opened) : encrypted(options, tls, this.remote, opened);
    } catch (error) {
      // Node throws at once if a key is unusable. The handler learns of it through `closed`, as of any other
      // failure.
      socket = new Socket().destroy(error as Error);
    }
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    this.#socket = socket;
    socket.on("data", (bytes: Uint8Array) => {
      if (!this.#isFinishing) handler.received(this, bytes);
    });
    socket.on("drain", () => {
      if (!this.#isFinishing) handler.drained?.(this);
    });
    socket.on("end", () => {
      if (this.#isFinishing) return;
      if (handler.ended === undefined) this.finish();
      else handler.ended(this);
    });
    socket.on("error", (error: Error) => {
      this.#failure =
        this.#isOpen || error instanceof ConnectError ? error : connectError(this.remote, error);
    });
    socket.on("close", () => handler.closed(this, this.#failure));
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  send(bytes: Uint8Array): void {
    // The socket keeps what the kernel does not take at once, so it gets a copy.
    if (!this.#isFinishing) this.#socket.write(Buffer.from(bytes));
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  finish(): void {
    if (this.#isFinishing) return;
    this.#isFinishing = true;
    this.#socket.end();
    // Only reading reveals the other side's FIN.
    this.#socket.resume();
    this.#socket.setTimeout(this.#finishStallMs, () => this.#socket.destroy());
  }

  destroy(): void {
    this.#isFinishing = true;
    this.#socket.destroy();
  }
}

/** Calls `opened` once the certificate of the other side was checked. */
function encrypted(
  options: { readonly host: string; readonly port: number; readonly allowHalfOpen: boolean },
  tls: TlsTexts,
  remote: string,
  opened: () => void,
): TLSSocket {
  const servername = isIP(options.host) === 0 ? { servername: options.host } : {};
  const socket = connectWithTls({ ...options, ...servername, ...tls, rejectUnauthorized: false }, () => {
    // Node's types call it an Error.
    const fault = socket.authorizationError as unknown as string | null;
    const isTrusted =
      socket.authorized ||
      isMovedNode(fault ?? undefined, socket.getPeerX509Certificate(), tls.ca !== undefined);
    if (isTrusted) opened();
    else socket.destroy(tlsError(remote, `the certificate of the server is not trusted (${fault})`));
  });
  return socket;
}
