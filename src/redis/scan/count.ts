/** DBSIZE. It uses the counters of the groups where it can. Otherwise the keys are scanned. */
import type { Count, Counted } from "../../../protocol/client/count-messages.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { ClientResponse, Scan } from "../../../protocol/messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { Reply } from "../reply.ts";
import type { RequestSeries, Scope } from "../translation.ts";
import { ALL_KEYS, scanRange } from "./scan.ts";

/** Yields one request at a time, and resumes with its response. */
type Counting = Generator<Count | Scan, void, never>;

/**
 * On a slow disk, each request in flight may block a node for some milliseconds. The last one must not time
 * out meanwhile.
 */
const IN_FLIGHT_MAX = 16;

export function countSeries(scope: Scope): RequestSeries {
  let keys = 0;
  const add = (count: number): undefined => {
    keys += count;
  };
  const unstarted: Counting[] = scope.listedRanges?.()?.map((range) => countRange(range, add)) ?? [
    countShards(scope, add),
  ];
  const ready: (readonly [Counting, Count | Scan])[] = [];
  const inFlight = new Map<number, Counting>();
  let sent = 0;
  const resume = (counting: Counting, response?: ClientResponse): void => {
    const step = counting.next(response as never);
    if (!step.done) ready.push([counting, step.value]);
  };
  return {
    next: () => {
      if (ready.length === 0 && unstarted.length > 0 && inFlight.size < IN_FLIGHT_MAX)
        resume(unstarted.pop()!);
      const [counting, request] = ready.shift() ?? [];
      if (counting !== undefined) inFlight.set(sent++, counting);
      return request;
    },
    collect: (index, response) => {
      resume(inFlight.get(index)!, response);
      inFlight.delete(index);
      return 0;
    },
    reply: (reply: Reply) => reply.integer(keys),
  };
}

function* countShards(scope: Scope, add: (keys: number) => undefined): Counting {
  for (const shard of scope.listedShards()) {
    const keys = scope.count?.(shard);
    if (keys !== undefined) add(keys);
    else yield* scanRange({ ...ALL_KEYS, shard }, () => add(1));
  }
}

function* countRange({ first, end }: ShardRange, add: (keys: number) => undefined): Counting {
  for (let shard = first; shard < end; ) {
    const counted: Counted = yield {
      kind: "count",
      shard,
      shardEnd: end,
      isExact: true,
      consistency: "linearizable",
    };
    add(counted.keys);
    shard = counted.next;
    if (counted.state !== "needsScan") continue;
    yield* scanRange({ ...ALL_KEYS, shard }, () => add(1));
    shard = shardId(shard + 1);
  }
}
