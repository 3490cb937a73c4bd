import type { Term } from "../../protocol/ids.ts";
import type { GroupMessage } from "../../protocol/peer/peer-messages.ts";

/**
 * The acknowledgements of entries and of snapshot parts that a follower withholds while it cannot apply or
 * store entries fast enough. The leader limits its unacknowledged bytes, and so slows down. Votes, rejections
 * and replies to heartbeats leave at once.
 */
export class HeldAcks {
  readonly #send: (message: GroupMessage) => void;
  readonly #mustHold: () => boolean;
  #held: GroupMessage[] = [];

  constructor(send: (message: GroupMessage) => void, mustHold: () => boolean) {
    this.#send = send;
    this.#mustHold = mustHold;
  }

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  send(message: GroupMessage): void {
    const isAck = message.kind === "appendReply" ? message.accepted : message.kind === "snapshotAck";
    if (isAck && (!this.isEmpty || this.#mustHold())) this.#held.push(message);
    else this.#send(message);
  }

  /**
   * Sends the held acknowledgements, if the follower has caught up. Drops those of terms before `term`,
   * because the old leader would take them as proof that this node still follows it.
   */
  release(term: Term): void {
    if (this.isEmpty || this.#mustHold()) return;
    const held = this.#held;
    this.#held = [];
    for (const message of held) if (message.term >= term) this.#send(message);
  }
}
