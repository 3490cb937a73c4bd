/**
 * Messages that a transaction or a script publishes. The leader that runs it puts them before the reply, as commands in CBOR, whose first
 * byte no reply begins with. The node of the client sends them when it has the reply: only then are the changes committed that a message
 * may tell of.
 */

import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { appendCommand, nextCommand } from "../../../protocol/command-list.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { ScriptStopped } from "../../redis/lua/script.ts";
import type { Subscriptions } from "./pubsub/subscriptions.ts";

export type Channels = "channels" | "shardChannels";

/** An array of three items in CBOR. */
const MESSAGE = 0x83;
const NAMES: Readonly<Record<Channels, Uint8Array>> = {
  channels: Buffer.from("publish"),
  shardChannels: Buffer.from("spublish"),
};

export class Outbox {
  readonly #subscriptions: Pick<Subscriptions, "receiversOf">;
  /** Made for the first message. */
  #messages: ByteWriter | undefined;

  constructor(subscriptions: Pick<Subscriptions, "receiversOf">) {
    this.#subscriptions = subscriptions;
  }

  /** Returns how many clients of this node will get the message. */
  publish(topic: Channels, channel: Uint8Array, content: Uint8Array): number {
    this.#messages ??= new ByteWriter();
    appendCommand(this.#messages, [NAMES[topic], channel, content]);
    if (this.#messages.length > CALL_BYTES_MAX) {
      throw new ScriptStopped(`a script may publish at most ${CALL_BYTES_MAX} bytes; nothing was changed`);
    }
    return this.#subscriptions.receiversOf(topic, channel);
  }

  /** `reply` behind the messages. */
  before(reply: Uint8Array): Uint8Array {
    if (this.#messages === undefined) return reply;
    this.#messages.append(reply);
    return this.#messages.view();
  }
}

/** Calls `send` for each message, borrowed during the call, and returns the reply behind them. */
export function takeMessages(
  bytes: Uint8Array,
  send: (topic: Channels, channel: Uint8Array, content: Uint8Array) => void,
): Uint8Array {
  if (bytes[0] !== MESSAGE) return bytes;
  const reader = new CborReader(bytes);
  while (bytes[reader.position] === MESSAGE) {
    const [name, channel, content] = nextCommand(reader)!;
    send(name!.length === NAMES.channels.length ? "channels" : "shardChannels", channel!, content!);
  }
  return bytes.subarray(reader.position);
}
