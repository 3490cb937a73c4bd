import type { SessionStamp } from "../../protocol/messages.ts";
import { SESSION_WINDOW_MAX } from "../replica/state/sessions.ts";

/**
 * A session of this node at one shard (Raft thesis §6.3). It stamps the writes of clients without sessions,
 * so that a write whose response is lost can be sent again and happens once.
 */
export class WriteSession {
  /** 0: there is none. */
  #id = 0;
  #next = 1;
  /** All writes below this sequence number were answered. */
  #acknowledgedBelow = 1;
  /**
   * At the index `sequence % SESSION_WINDOW_MAX`: 1 if the write was answered. Exists once a session was
   * opened.
   */
  #answered = new Uint8Array(0);

  get id(): number {
    return this.#id;
  }

  /** The stamp for an attempt of a write. `session` may be an earlier session, which has expired. */
  stamp(session: number, sequence: number): SessionStamp {
    return {
      session,
      sequence,
      acknowledgedBelow: session === this.#id ? this.#acknowledgedBelow : sequence,
    };
  }

  opened(id: number): void {
    this.#id = id;
    this.#next = 1;
    this.#acknowledgedBelow = 1;
    this.#answered = new Uint8Array(SESSION_WINDOW_MAX);
  }

  /** The shard does not know the session `id` any more. */
  expired(id: number): void {
    if (this.#id === id) this.#id = 0;
  }

  /**
   * The sequence number of the next write; 0: there is no session, or too many of its writes are unanswered.
   */
  take(): number {
    if (this.#id === 0 || this.#next - this.#acknowledgedBelow >= SESSION_WINDOW_MAX) return 0;
    return this.#next++;
  }

  /** A write of the session `id` was answered, and will not be sent again. */
  finished(id: number, sequence: number): void {
    if (id !== this.#id) return;
    const answered = this.#answered;
    answered[sequence % SESSION_WINDOW_MAX] = 1;
    while (
      this.#acknowledgedBelow < this.#next &&
      answered[this.#acknowledgedBelow % SESSION_WINDOW_MAX] === 1
    ) {
      answered[this.#acknowledgedBelow % SESSION_WINDOW_MAX] = 0;
      this.#acknowledgedBelow++;
    }
  }
}
