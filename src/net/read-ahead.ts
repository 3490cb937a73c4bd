import type { ServerLimits } from "./limits.ts";

/**
 * The memory for requests that the node has received, but cannot handle until their client reads or a blocked
 * command ends. Normally the node stops reading then. But a client that writes a whole pipeline before it
 * reads would wait forever, and a closed connection would go unnoticed.
 */
export class ReadAhead {
  /** Of all connections. */
  #bytes = 0;

  /** Records that a connection holds `bytes` instead of `formerBytes`. */
  update(formerBytes: number, bytes: number): void {
    this.#bytes += bytes - formerBytes;
  }

  /** Whether a connection that holds `bytes` may read more. */
  hasRoom(bytes: number, limits: ServerLimits): boolean {
    return bytes < limits.readAheadBytesMax && this.#bytes < limits.nodeReadAheadBytesMax;
  }
}
