import { ByteWriter } from "../../../protocol/cbor.ts";
import { decodeGossip, encodeGossip } from "../../../protocol/peer/gossip-codec.ts";
import type { GossipMessage } from "../../../protocol/peer/gossip-messages.ts";
import { frameOf } from "../protocol/frames.ts";

/** Encodes and decodes messages, and counts the bytes of their frames. */
export class Wire {
  readonly #writer = new ByteWriter();
  bytes = 0;
  /** The longest frame outside full syncs, and the longest frame of a sync. */
  longest = 0;
  longestSync = 0;

  readonly carry = (message: GossipMessage): GossipMessage => {
    this.#writer.reset();
    encodeGossip(this.#writer, message);
    const { length } = this.#writer;
    this.bytes += length;
    if (message.kind === "sync") this.longestSync = Math.max(this.longestSync, length);
    else this.longest = Math.max(this.longest, length);
    return decodeGossip(frameOf(this.#writer.copy()), message.from, message.to);
  };
}
