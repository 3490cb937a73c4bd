import type { Connection } from "../env/env.ts";

/** An accepted connection as the server sees it, whatever protocol it speaks. */
export interface ServerConnection {
  /** It refuses unencrypted input itself, so the server leaves it open during its TLS handshake. */
  readonly enforcesTls?: true;
  /** `bytes` belongs to the receiver. */
  received(bytes: Uint8Array): void;
  /** The operating system has taken all queued bytes. */
  drained(): void;
  /** The other side will send no more, and may still read. */
  ended(): void;
  /**
   * The socket is gone. Returns `true` if received requests still have to run. The server then keeps the
   * connection until `onDone` is called.
   */
  outlive?(onDone: () => void): boolean;
  /** The connection is gone. */
  closed(): void;
  /** Checks deadlines. The server calls it every `sweepMs`. */
  sweep(nowMs: number): void;
  /** Takes no more requests, answers those in flight, then closes. */
  stop(): void;
}

/** A protocol for clients that has a port of its own. */
export interface ClientProtocol {
  /**
   * `isOverLimit`: the node already has `connectionsMax` clients, so this connection must close after one
   * request.
   */
  accept(connection: Connection, isOverLimit: boolean): ServerConnection;
  /** Tells a client that too many connections are open. */
  refusal(): Uint8Array;
}

/** Takes over the connections of peers. */
export interface PeerAcceptor {
  /** The preamble was accepted and answered. */
  accept(connection: Connection): ServerConnection;
}
