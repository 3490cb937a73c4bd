import type { Ticket } from "../../protocol/client/call-codec.ts";
import type { DirectQuery } from "../../protocol/client/direct-query.ts";
import type { KeyWait } from "../../protocol/client/participant-requests.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import type { Mutation } from "../../protocol/log/mutations.ts";
import type { Call, ErrorResponse, Query } from "../../protocol/messages.ts";
import type { Random } from "../lib/prng.ts";
import type { KeyEntry, Transaction } from "./transaction.ts";
import type { Work, WorkMeter } from "./work-meter.ts";

/** Executes Redis commands for a shard, which does not know their syntax or their replies. */
export interface CommandRunner {
  /**
   * Returns the encoded result, borrowed until the next call. If it returns an error or throws, the shard
   * rolls back all writes.
   *
   * The runner measures each atomic step with `work`. All shards of a node pass the same meter, and their
   * transactions charge it.
   */
  run(
    request: Call | Query,
    transaction: Transaction,
    work: WorkMeter,
    trial?: Trial,
  ): Uint8Array | ErrorResponse;
  /**
   * Returns the reply to a short read, borrowed until the next call, or `undefined` if it is long or an
   * error.
   */
  runDirect?(request: DirectQuery, transaction: Transaction, work: WorkMeter): Uint8Array | undefined;
  /** Frees what the runner holds for the last result of `run`, which the caller will not deliver. */
  discardResult?(): void;
  /** The keys that the commands name, and the watched keys with their tokens. */
  declaredKeys(request: Call | Query, work: Work): readonly DeclaredKey[];
  /**
   * Whether the first step has a script, or a command that a full keyspace refuses. Without room, a pipeline
   * ends before a later such step.
   */
  beginsByAdding(request: Call): boolean;
  /** The blocked clients. */
  readonly waiters: WriteListener;
}

export interface AppliedKeys {
  get(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): KeyEntry | undefined;
}

export interface DeclaredKey {
  readonly key: Uint8Array;
  readonly token?: string;
  /** The request probably does not read the value of the key. */
  readonly isBlind?: boolean;
  /** The request replaces the key, and does not even ask whether it exists. */
  readonly isOverwritten?: boolean;
}

/**
 * A run of a request that the coordinator may discard and repeat. It changes nothing outside of its
 * transaction and this object.
 */
export interface Trial {
  /**
   * Set if the steps are a piece of a bundle, and so may be parts of steps that continue in other groups. The
   * pipeline then ends before a step that would be undone, or before a failing part of a command such as
   * MSET. It ends for lack of time only if `hasTime` is false, because all groups then repeat their work.
   */
  readonly piece?: { hasTime(): boolean };
  /** Gives the same numbers in each run. */
  readonly random: Random;
  /**
   * The clock of TIME. It repeats the readings of an earlier run, because a script may derive the names of
   * keys from them.
   */
  readonly wallMs: () => number;
  /** Calls that tell statistics, MONITOR and the like about the run. */
  readonly reports: (() => void)[];
  /** For the leaders of the keys of a blocking command, without the shards. */
  readonly waits: Omit<KeyWait, "shard">[];
  /** How many reads of this run have failed because their data was not fetched. */
  failedReads(): number;
  /** Whether this run or an earlier one of its batch has used unfetched data. */
  isInDoubt(): boolean;
  /**
   * The coordinator calls `undo` before it lets other requests run. If that returns `true`, it repeats the
   * run even if its guesses were right.
   */
  undoLater(undo: () => boolean): void;
  /** Without it, no step may run long. */
  readonly longRuns?: {
    /**
     * Called when a step has reached its usual limit of CPU time. It may become a long step unless the result
     * is `undefined`. `again`: an earlier run of the step was long too.
     */
    admits(): "first" | "again" | undefined;
    begun(): void;
  };
  /** Called after each step that gets a reply. */
  stepEnded(): void;
}

export interface WriteListener {
  /** Called on the leader before `executed`, for a blocking command that the coordinator has run. */
  follow(wait: KeyWait): void;
  /**
   * Called on the leader after each write request. The listener may read from the transaction, and may send
   * new requests.
   */
  executed(transaction: Transaction, mutations: readonly Mutation[]): void;
  /** Called on each replica that has applied a write. */
  committed(mutations: readonly Mutation[], keys: AppliedKeys): void;
  /** Whether `holdOf` may return anything. */
  readonly hasReservedKeys: boolean;
  /** What a write of these keys must wait for, so that it takes nothing from the clients that were woken. */
  holdOf(keyspace: KeyspaceId | undefined, keys: readonly Uint8Array[]): Hold | undefined;
  /** Whether `turnOf` may return anything. */
  readonly hasTurns: boolean;
  /** What a woken client's command must wait for, so that it does not overtake those of earlier clients. */
  turnOf(user: string | undefined, ticket: Ticket): Hold | undefined;
}

/** A write's wait for blocked clients. It begins with `whenOver`, and has a time limit. */
export interface Hold {
  whenOver(listener: () => void): void;
  cancel(): void;
}
