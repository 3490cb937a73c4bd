import type { SessionStamp } from "../../protocol/messages.ts";
import { SESSION_WINDOW_MAX } from "../replica/state/sessions.ts";

/**
 * A session of this node at one shard (Raft thesis §6.3). It stamps the writes of clients without sessions,
 * so that a write whose response is lost can be sent again and still takes effect only once.
 */
export class WriteSession {
  /** The session's id, or 0 while no session is open. */
  #id = 0;
  #next = 1;
  /** All writes below this sequence number were answered. */
  #acknowledgedBelow = 1;
  /**
   * A ring of flags, indexed by `sequence % SESSION_WINDOW_MAX`, in which 1 marks an answered write. It is
   * allocated when a session opens.
   */
  #answered = new Uint8Array(0);

  get id(): number {
    return this.#id;
  }

  /** Whether the oldest unanswered write holds back half of the window, and may soon stall other writes. */
  get isCrowded(): boolean {
    return this.#next - this.#acknowledgedBelow >= SESSION_WINDOW_MAX / 2;
  }

  /**
   * Returns the stamp to send with a write. The stamp also tells the leader which stored responses it can
   * discard: those below `acknowledgedBelow`. That number is tracked only for the current session, so a retry
   * from an expired session sends its own `sequence` in that field.
   */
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

  expired(id: number): void {
    if (this.#id === id) this.#id = 0;
  }

  /**
   * Returns the sequence number for the next write. Returns 0 if no session is open, or if too many writes
   * are unanswered.
   */
  take(): number {
    if (this.#id === 0 || this.#next - this.#acknowledgedBelow >= SESSION_WINDOW_MAX) return 0;
    return this.#next++;
  }

  /** Records that a write of the session `id` was answered, and will not be sent again. */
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
