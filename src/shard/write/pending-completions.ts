import type { Completion, WriteResponse } from "../../../protocol/effects.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";
import { SESSION_EXPIRED } from "../state/sessions.ts";

/** The overlay of the session table: the responses to requests that the leader has executed but not yet applied. */
export class PendingCompletions {
  readonly #completions: Completion[] = [];
  /** By session. A new request almost always has a higher sequence number, and needs no search. */
  readonly #sessions = new Map<number, { count: number; highestSequence: number }>();

  add(completion: Completion): void {
    const { session, sequence } = completion.stamp;
    this.#completions.push(completion);
    const known = this.#sessions.get(session);
    if (known === undefined) this.#sessions.set(session, { count: 1, highestSequence: sequence });
    else {
      known.count++;
      known.highestSequence = Math.max(known.highestSequence, sequence);
    }
  }

  /** See `SessionTable.lookup`. */
  lookup({ session, sequence }: SessionStamp): WriteResponse | undefined {
    const known = this.#sessions.get(session);
    if (known === undefined || sequence > known.highestSequence) return undefined;
    for (const { stamp, response } of this.#completions) {
      if (stamp.session !== session) continue;
      if (stamp.sequence === sequence) return response;
      if (stamp.acknowledgedBelow > sequence) return SESSION_EXPIRED;
    }
    return undefined;
  }

  /** Removes up to `count` of the oldest completions. */
  discard(count: number): void {
    if (count === 0) return;
    for (const { stamp } of this.#completions.splice(0, count)) {
      if (--this.#sessions.get(stamp.session)!.count === 0) this.#sessions.delete(stamp.session);
    }
  }
}
