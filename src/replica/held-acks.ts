import type { Term } from "../../protocol/ids.ts";
import type { GroupMessage } from "../../protocol/peer/peer-messages.ts";

/**
 * Slows down the leader while this follower cannot apply or store entries fast enough. The follower holds
 * back its acknowledgements of entries and snapshot parts, and the leader stops sending when too many bytes
 * are unacknowledged. Votes, rejections and replies to heartbeats are never held back.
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
   * Sends the held acknowledgements, if the follower has caught up. Acknowledgements from before `term` are
   * dropped, because they would make a deposed leader believe that this node still follows it.
   */
  release(term: Term): void {
    if (this.isEmpty || this.#mustHold()) return;
    const held = this.#held;
    this.#held = [];
    for (const message of held) if (message.term >= term) this.#send(message);
  }
}
