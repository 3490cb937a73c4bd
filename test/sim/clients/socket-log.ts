import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { SocketTap } from "../world/tapped-socket.ts";
import { parseReply, type Reply } from "./redis-replies.ts";

export interface WrittenReply {
  readonly reply: Reply;
  /** When the node's operating system took the last byte. */
  readonly atMs: number;
  /** Whether the client's close had reached the node before. */
  readonly isLate: boolean;
}

/**
 * The replies that a node has written to the socket of a Redis client, whether or not the client read them.
 */
export class SocketLog implements SocketTap {
  readonly bufferBytes: number;
  readonly replies: WrittenReply[] = [];
  /** The node's process. */
  process: SimulatedProcess | undefined;
  /** The first close that the node has seen or made. Its death is none. */
  close: { readonly by: "client" | "node"; readonly atMs: number } | undefined;
  readonly #clock: VirtualClock;
  #text = "";

  constructor(clock: VirtualClock, bufferBytes: number) {
    this.#clock = clock;
    this.bufferBytes = bufferBytes;
  }

  accepted(process: SimulatedProcess): void {
    this.process = process;
  }

  written(bytes: Uint8Array): void {
    this.#text += Buffer.from(bytes).toString("latin1");
    for (let parsed = parseReply(this.#text); parsed !== undefined; parsed = parseReply(this.#text)) {
      this.#text = this.#text.slice(parsed.end);
      const isLate = this.close?.by === "client";
      this.replies.push({ reply: parsed.reply, atMs: this.#clock.nowMs(), isLate });
    }
  }

  closed(by: "client" | "node"): void {
    if (!this.process!.isDead) this.close ??= { by, atMs: this.#clock.nowMs() };
  }
}
