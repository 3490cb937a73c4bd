/**
 * A node's side of a client's connection, for tests that must know which bytes the node's operating system
 * has taken. Other simulated connections only count the bytes beyond their socket buffer. Here such bytes
 * stay in the node's process, and are lost when the process or the connection ends.
 */
import type { SimulatedProcess } from "./process.ts";

/** Observes one connection at the node. */
export interface SocketTap {
  /** The operating system takes bytes while fewer than this many are unread. */
  readonly bufferBytes: number;
  accepted(process: SimulatedProcess): void;
  /** The operating system has taken `bytes`, which are borrowed. */
  written(bytes: Uint8Array): void;
  /** The client's close has reached the node, or the node has closed the connection. May be called again. */
  closed(by: "client" | "node"): void;
}

export class TappedSocket {
  readonly tap: SocketTap;
  #queued: Uint8Array = new Uint8Array(0);

  constructor(tap: SocketTap) {
    this.tap = tap;
  }

  get queuedBytes(): number {
    return this.#queued.length;
  }

  queue(bytes: Uint8Array): void {
    this.#queued = new Uint8Array(Buffer.concat([this.#queued, bytes]));
  }

  /** Removes and returns the queued bytes that fit into the socket's buffer, which holds `unreadBytes`. */
  take(unreadBytes: number): Uint8Array {
    const taken = this.#queued.subarray(0, Math.max(0, this.tap.bufferBytes - unreadBytes));
    this.#queued = this.#queued.subarray(taken.length);
    if (taken.length > 0) this.tap.written(taken);
    return taken;
  }
}
