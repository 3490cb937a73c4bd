import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import type { InKeyspace, Keyspace } from "../../protocol/messages.ts";
import { type ShardRange, shardRange, singleShards } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf, slotOfKeyspace } from "../../protocol/slots.ts";
import { FlotillaError } from "./errors.ts";
import type { Answer, Outgoing, Route } from "./pending-request.ts";

/** Runs requests on keys, in one keyspace. */
export interface KeyRunner {
  /** The number of shards. */
  readonly shards: number;
  /** The fewest ranges of shards that a scan must request. */
  readonly scanRanges: readonly ShardRange[];
  /** The slot of a key. */
  slotOf(key: Uint8Array): number;
  run<T>(request: Outgoing, answer: Answer<T>, route: Route): Promise<T>;
}

type InThisKeyspace = { -readonly [Field in keyof InKeyspace]: InKeyspace[Field] };

/** Without a context, a put adds a sibling and a delete removes all siblings. */
const NO_CONTEXT = { level: undefined, context: undefined };

/** Adds a keyspace to each request, and passes it on to a runner that knows nothing of keyspaces. */
export class KeyspaceRunner implements KeyRunner {
  readonly #runner: KeyRunner;
  readonly #keyspace: Keyspace;
  /** Of a colocated keyspace: the slot of all its keys. */
  readonly #slot: number | undefined;

  constructor(runner: KeyRunner, keyspace: Keyspace) {
    this.#runner = runner;
    this.#keyspace = keyspace;
    this.#slot = keyspace.colocated ? slotOfKeyspace(keyspace.id) : undefined;
  }

  get shards(): number {
    return this.#runner.shards;
  }

  get scanRanges(): readonly ShardRange[] {
    if (this.#slot !== undefined) return [shardRange(shardOfSlot(this.#slot, this.shards))];
    return this.#keyspace.mode === "raft" ? this.#runner.scanRanges : singleShards(this.shards);
  }

  slotOf(key: Uint8Array): number {
    return this.#slot ?? slotOf(key);
  }

  run<T>(request: Outgoing, answer: Answer<T>, route: Route): Promise<T> {
    const { id, mode, name, quorum } = this.#keyspace;
    // The caller made this object for this call, so it can be changed. A copy of each request would be slow.
    const inKeyspace = request as InThisKeyspace;
    inKeyspace.keyspace = id;
    if (mode === "raft") {
      return inKeyspace.quorum === undefined ? this.#runner.run(request, answer, route) : refuseLevel(name);
    }
    const isWrite = REQUEST_KINDS[request.kind].access === "write";
    if (isWrite && quorum?.conflicts === "siblings") inKeyspace.quorum ??= NO_CONTEXT;
    const isToShard = route !== "any" && "slot" in route;
    return this.#runner.run(request, answer, isToShard ? { slot: route.slot, isLeaderless: true } : route);
  }
}

/** The error for a write to a keyspace of the mode `raft` that names a number of replicas, or a context. */
export function refuseLevel(keyspace: string): Promise<never> {
  const message = `cannot write to keyspace ${keyspace} with a consistency or a context: the keyspace is not leaderless, and a majority acknowledges each write`;
  return Promise.reject(new FlotillaError("BAD_REQUEST", message, "notDone"));
}
