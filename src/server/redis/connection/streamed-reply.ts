import { type CallResult, decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Holding } from "../../../memory/memory-account.ts";
import { USE } from "../../../memory/uses.ts";
import { DAMAGED } from "../../../net/request-failure.ts";
import { errorText } from "../../../redis/errors.ts";
import type { LongReply } from "./list-reply.ts";

const MINUS = 0x2d;

export interface StreamedReplyDependencies {
  /** Requests the part that follows `cursor`. */
  request(cursor: number, sink: ReplySink): void;
  /** Tells the leader that the part after `cursor` will not be requested. */
  release(cursor: number): void;
  /** Calls `write` soon. */
  resume(): void;
  readonly memory: Holding;
  /** Calls `write` at once, when the next part has waited for memory. */
  readonly onMemory: () => void;
  /** Closes the connection, because a reply that has begun cannot be completed. */
  abort(reason: string): void;
}

/**
 * The reply of a long read, which the leader returns in parts. The next part is requested when the client has
 * read enough.
 *
 * If the leader has lost the read, as in a failover, it starts again. The bytes that were already sent are
 * then skipped, provided that they are the same.
 */
export class StreamedReply implements LongReply, ReplySink {
  readonly reservedBytes = 0;
  readonly isShort = false;
  readonly #deps: StreamedReplyDependencies;
  /** Waits to be written; `undefined` while the next part is in flight. */
  #part: Uint8Array | string | undefined;
  /** 0 after the last part, and while the next part is in flight. */
  #cursor = 0;
  #isCancelled = false;
  /** What is charged for the part that waits or is in flight. */
  #chargedBytes = 0;
  /** The length of the latest part, by which the next one is estimated. */
  #partBytes = 0;
  readonly #sent = { bytes: 0, checksum: 0 };
  /** The same for the current execution of the read. */
  readonly #received = { bytes: 0, checksum: 0 };

  constructor(deps: StreamedReplyDependencies, first: CallResult) {
    this.#deps = deps;
    this.#accept(first);
  }

  reply(_requestId: number, response: ClientResponse): void {
    if (response.kind === "value" && response.value !== undefined) this.#accept(decodeResult(response.value));
    else if (this.#sent.bytes === 0) this.#part = errorText(response);
    else this.#interrupted(errorText(response));
    if (this.#isCancelled) this.cancel();
    else this.#deps.resume();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#chargeMemory(0);
    if (this.#cursor !== 0) this.#deps.release(this.#cursor);
    this.#cursor = 0;
  }

  write(writer: RespWriter): boolean {
    const { memory, onMemory } = this.#deps;
    const part = this.#part;
    const cursor = this.#cursor;
    if (part !== undefined) {
      this.#part = undefined;
      this.#chargeMemory(0);
      if (typeof part === "string") writer.error(part);
      else writer.append(part);
      if (this.#received.bytes > this.#sent.bytes) Object.assign(this.#sent, this.#received);
      if (cursor === 0) return true;
      // Other connections get their turn while the client reads this part.
      if (memory.account.isShort) {
        this.#deps.resume();
        return false;
      }
    }
    if (cursor === 0 || !memory.request(this.#partBytes, onMemory)) return false;
    this.#chargeMemory(this.#partBytes);
    this.#cursor = 0;
    this.#deps.request(cursor, this);
    return false;
  }

  #chargeMemory(bytes: number): void {
    this.#deps.memory.add(USE.replies, bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }

  #accept({ replies, part: { isFirst, cursor } = { isFirst: true, cursor: 0 } }: CallResult): void {
    const [sent, received] = [this.#sent, this.#received];
    this.#cursor = cursor;
    if (isFirst) Object.assign(received, { bytes: 0, checksum: 0 });
    const bytes = replies[0]!;
    const skipped = Math.min(bytes.length, sent.bytes - received.bytes);
    received.checksum = Bun.hash.crc32(bytes.subarray(0, skipped), received.checksum);
    received.bytes += skipped;
    if (received.bytes === sent.bytes ? received.checksum !== sent.checksum : cursor === 0) {
      const error = isFirst && bytes[0] === MINUS ? fromUtf8(bytes.subarray(1, -2)) : undefined;
      // Of other errors only the code is logged, because their text may contain a key.
      const shown = error === errorText(DAMAGED) ? error : error?.split(" ")[0];
      this.#interrupted(shown ? `the read failed with ${shown}` : "the repeated read has a different result");
      return;
    }
    this.#part = new Uint8Array(bytes.subarray(skipped));
    this.#partBytes = bytes.length;
    this.#chargeMemory(this.#part.length);
    received.checksum = Bun.hash.crc32(this.#part, received.checksum);
    received.bytes += this.#part.length;
  }

  #interrupted(cause: string): void {
    this.#deps.abort(`a long reply was interrupted: ${cause}`);
  }
}
