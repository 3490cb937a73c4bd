/**
 * The invariants of transactions across groups. The checks read the applied logs, and keep a lock table of
 * their own:
 *
 * - A shard accepts no lock and no `finish` of a batch after it has finished that batch, or has heard of a
 *   later one.
 * - Only a `finish` changes a locked key.
 * - Each shard applies its part of a committed batch exactly once, while it still holds the locks of those
 *   keys. It applies no other parts.
 * - The log time of a commit is not before that of its locks, and not after that of any `finish`. Backups
 *   rely on that.
 * - In the end, no lock, commit record or waiting request remains.
 */
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import {
  type BatchCommand,
  type BatchId,
  compareBatchIds,
  lockHashOf,
} from "../../../protocol/log/batch-commands.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { decodeMutations, isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import { decodeReceipt } from "../../../src/data/receipts.ts";
import { NO_EVENT } from "../../../src/data/transaction.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import { holdsReceipts, ownerOf } from "../../../src/replica/state/hidden-keyspaces.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { AppliedLogs, type EntryPlace } from "./applied-logs.ts";

/** By `lockName`: the log time at which each lock was taken. */
type Locks = Map<string, number>;

/** The end of a batch in one shard. */
interface Finish {
  readonly timeMs: number;
  /** Those that the batch held then. */
  readonly locks: Locks;
  readonly mutations: Mutation[];
}

interface Commit {
  readonly timeMs: number;
  readonly mutations: readonly Mutation[];
}

const ALL_KEYS = "all";

export class BatchChecks {
  readonly #logs: AppliedLogs;
  readonly #fail: (problem: string) => void;
  /** `id`: the lowest batch that may lock. The locks belong to it. */
  readonly #shards = new Map<ShardId, { readonly id: BatchId; readonly locks: Locks }>();
  /** By the name of the batch. */
  readonly #commits = new Map<string, Commit>();
  readonly #finishes = new Map<string, Map<ShardId, Finish>>();
  /** Those of the last `unlock`. */
  #finishing = new Map<ShardId, Finish>();
  #isPartNext = false;

  /** `groups`: the number of initial groups. */
  constructor(shards: number, groups: number, fail: (problem: string) => void) {
    this.#logs = new AppliedLogs(shards, groups, (command, place) => this.#visit(command, place));
    this.#fail = fail;
  }

  /** The number of committed batches. */
  get batches(): number {
    return this.#commits.size;
  }

  /** See `AppliedLogs.observe`. */
  observe(machine: SimulatedMachine): void {
    this.#logs.observe(machine);
  }

  /** Compares the commits with what the shards have applied. To be called once no node has a `remainder`. */
  checkOutcomes(): void {
    for (const name of new Set([...this.#commits.keys(), ...this.#finishes.keys()])) {
      const commit = this.#commits.get(name);
      const finishes = this.#finishes.get(name) ?? new Map<ShardId, Finish>();
      const parts = Map.groupBy(commit?.mutations ?? [], ({ shard }) => shard);
      for (const shard of new Set([...parts.keys(), ...finishes.keys()])) {
        const problem = problemOfPart(parts.get(shard) ?? [], commit?.timeMs ?? 0, finishes.get(shard));
        if (problem !== undefined) this.#fail(`batch ${name}, shard ${shard}: ${problem}`);
      }
    }
  }

  #visit(command: LogCommand, place: Readonly<EntryPlace>): void {
    if (command.kind === "batchCommand") this.#apply(command.command, place.timeMs);
    if (command.kind !== "effects") return;
    for (const mutation of command.mutations) {
      if (this.#isPartNext) this.#finishing.get(mutation.shard)!.mutations.push(mutation);
      else if (this.#changesLockedKey(mutation)) {
        const entry = `entry ${place.index} of ${formatRange(place.shards)}`;
        this.#fail(`${entry} changes a locked key: ${mutation.kind} ${keysOf([mutation])}`);
      }
    }
    this.#isPartNext = false;
  }

  #apply(command: BatchCommand, timeMs: number): void {
    if (command.kind === "lock") {
      for (const { shard, keyspace, hashes = [ALL_KEYS] } of command.locks) {
        const locks = this.#locksOf(shard, command.id);
        for (const hash of hashes)
          if (!locks.has(lockName(keyspace, hash))) locks.set(lockName(keyspace, hash), timeMs);
        this.#shards.set(shard, { id: command.id, locks });
      }
    } else if (command.kind === "unlock") {
      const { id } = command;
      this.#finishing = this.#finishes.get(nameOf(id)) ?? new Map();
      this.#finishes.set(nameOf(id), this.#finishing);
      for (const shard of command.shards) {
        this.#finishing.set(shard, { timeMs, locks: this.#locksOf(shard, id), mutations: [] });
        this.#shards.set(shard, { id: { ...id, number: id.number + 1 }, locks: new Map() });
      }
    } else if (command.kind === "commit") {
      if (this.#commits.has(nameOf(command.id))) this.#fail(`batch ${nameOf(command.id)} is committed twice`);
      this.#commits.set(nameOf(command.id), { timeMs, mutations: decodeMutations(command.mutations) });
    } else if (command.kind === "commitTime") this.#isPartNext = true;
  }

  #locksOf(shard: ShardId, id: BatchId): Locks {
    const known = this.#shards.get(shard);
    const order = known === undefined ? 1 : compareBatchIds(id, known.id);
    if (order < 0) this.#fail(`shard ${shard} accepts batch ${nameOf(id)}, but is at ${nameOf(known!.id)}`);
    return order === 0 ? known!.locks : new Map();
  }

  #changesLockedKey(mutation: Mutation): boolean {
    const locks = this.#shards.get(mutation.shard)?.locks;
    if (locks === undefined || locks.size === 0) return false;
    if (mutation.kind === "clear")
      return [...locks.keys()].some((name) => name.startsWith(lockName(mutation.keyspace, "")));
    // A lock gives a revision to a value from before feature level 3, by setting the deadline that it has.
    if (mutation.kind === "setDeadline" && mutation.event === NO_EVENT) return false;
    return isKeyMutation(mutation) && lockedSinceMs(locks, mutation) !== undefined;
  }
}

/** What a running node still holds of transactions across groups. */
export function remainderOf({ name, components }: SimulatedMachine): string | undefined {
  if (components === undefined) return `${name} does not run`;
  const { waiting = 0, awaited = [] } = components.coordinator.status() ?? {};
  if (waiting > 0) return `${waiting} requests wait for the coordinator ${name}`;
  if (awaited.length > 0)
    return `the coordinator ${name} waits for the shards ${awaited.map(({ shard }) => shard)}`;
  for (const replica of components.host.replicas) {
    const { machine } = replica;
    if (machine?.locks.isEmpty === false) return `${name} has locks in ${formatRange(replica.shards)}`;
    if (machine?.commits.records.length) return `${name} has commit records`;
  }
  return undefined;
}

function problemOfPart(
  committed: readonly Mutation[],
  commitMs: number,
  finish: Finish | undefined,
): string | undefined {
  const [expected, applied] = [keysOf(committed), keysOf(finish?.mutations ?? [])];
  if (applied !== expected) return `[${expected}] was committed, but [${applied}] is applied`;
  if (finish === undefined || committed.length === 0) return undefined;
  if (finish.timeMs < commitMs) return `it is applied ${commitMs - finish.timeMs} ms before its commit`;
  for (const mutation of committed.filter(needsLock)) {
    const sinceMs = lockedSinceMs(finish.locks, mutation);
    if (sinceMs === undefined) return `${keysOf([mutation])} is written without a lock`;
    if (sinceMs > commitMs)
      return `${keysOf([mutation])} is locked ${sinceMs - commitMs} ms after the commit`;
  }
  return undefined;
}

function lockedSinceMs(locks: Locks, mutation: Mutation): number | undefined {
  // The lock of the popped key covers a new receipt.
  if (mutation.kind === "put" && holdsReceipts(mutation.keyspace)) {
    const { key } = decodeReceipt(mutation.value);
    return lockedSinceMs(locks, { ...mutation, keyspace: ownerOf(mutation.keyspace), key });
  }
  const own = isKeyMutation(mutation) ? lockHashOf(mutation.key) : ALL_KEYS;
  return locks.get(lockName(mutation.keyspace, own)) ?? locks.get(lockName(mutation.keyspace, ALL_KEYS));
}

/** The lock of a collection's key covers its pages. */
function needsLock(mutation: Mutation): boolean {
  return isKeyMutation(mutation) || mutation.kind === "clear";
}

function keysOf(mutations: readonly Mutation[]): string {
  const names = mutations
    .filter(needsLock)
    .map((mutation) => (isKeyMutation(mutation) ? nameOfBytes(mutation.key) : "all keys"));
  return [...new Set(names)].sort().join();
}

function lockName(keyspace: KeyspaceId | undefined, hash: number | string): string {
  return `${keyspace ?? 0} ${hash}`;
}

function nameOf({ generation, number }: BatchId): string {
  return `${generation}.${number}`;
}
