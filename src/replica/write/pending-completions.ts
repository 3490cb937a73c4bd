import type { ShardId } from "../../../protocol/ids.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import type { Completion, WriteResponse } from "../../../protocol/log/effects.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";
import { SESSION_EXPIRED } from "../state/sessions.ts";

/**
 * The overlay of the session table: the responses to requests that the leader has executed but not yet
 * applied.
 */
export class PendingCompletions {
  readonly #completions: Completion[] = [];
  /**
   * For each session, the number of its pending completions and their highest sequence number. A write with a
   * higher number is no retry, so `lookup` can skip the search of `#completions`.
   */
  readonly #sessions = new Map<number, { count: number; highestSequence: number }>();

  add(completion: Completion): void {
    const { sequence } = completion.stamp;
    const session = hashOf(completion.shard, completion.stamp.session);
    this.#completions.push(completion);
    const known = this.#sessions.get(session);
    if (known === undefined) this.#sessions.set(session, { count: 1, highestSequence: sequence });
    else {
      known.count++;
      known.highestSequence = Math.max(known.highestSequence, sequence);
    }
  }

  /** Returns the response to a retried write whose first attempt is executed but not applied yet. */
  lookup(home: ShardId, { session, sequence }: SessionStamp): WriteResponse | undefined {
    const known = this.#sessions.get(hashOf(home, session));
    if (known === undefined || sequence > known.highestSequence) return undefined;
    for (const { shard, stamp, response } of this.#completions) {
      if (stamp.session !== session || shard !== home) continue;
      if (stamp.sequence === sequence) return response;
      if (stamp.acknowledgedBelow > sequence) return SESSION_EXPIRED;
    }
    return undefined;
  }

  /** Removes up to `count` of the oldest completions. */
  discard(count: number): void {
    if (count === 0) return;
    for (const { shard, stamp } of this.#completions.splice(0, count)) {
      const session = hashOf(shard, stamp.session);
      if (--this.#sessions.get(session)!.count === 0) this.#sessions.delete(session);
    }
  }
}

/**
 * The key of a session in `#sessions`. It includes the shard, because sessions of different shards may have
 * the same id. A collision only causes an unnecessary search.
 */
function hashOf(shard: ShardId, session: number): number {
  return (session & 0xfffff) * SHARDS_MAX + shard;
}
