/**
 * The invariants of groups that serve several shards and split:
 *
 * - The ranges of a node's replicas are disjoint, and each is the range of its group at the applied index. So
 *   only one group applies writes to a shard at any index.
 * - All replicas of a child start from the same state. A shard's index, term, revision and log time never
 *   fall.
 * - A node whose disk has a log of a child can rebuild that child without any other node.
 * - A configuration that follows a split does not count for the shards of the child.
 * - Until the cluster metadata has recorded a split, neither group changes its members, and the parent keeps
 *   the entry for all of them.
 * - No group splits in a joint configuration.
 * - In the end, a node stores no keys of other shards than its own.
 */
import {
  type GroupId,
  groupOfShard,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
} from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import {
  formatRange,
  hasShard,
  type ShardRange,
  shardRange,
  shardsIn,
} from "../../../protocol/shard-range.ts";
import { decodeMeta } from "../../../src/replica/group-meta.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { spanOfShards } from "../../../src/replica/state/engine-keys.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { GroupHistory } from "./group-history.ts";

export interface SplitChecksOptions {
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  readonly history: (group: GroupId) => GroupHistory;
  readonly checkContent: (machine: SimulatedMachine, shard: ShardId) => void;
  readonly fail: (problem: string) => void;
}

/**
 * `replays`: a node applied a split again after a restart. `skips`: a replica with data passed a split by a
 * snapshot.
 */
export type SplitCounts = Record<"splits" | "replays" | "skips", number>;

interface KnownSplit {
  readonly parent: GroupId;
  readonly index: number;
  readonly at: ShardId;
  readonly appliedBy: Set<SimulatedMachine>;
  /** Whether the cluster metadata of any node has had the child. */
  isRecorded: boolean;
}

const PROGRESS = ["revision", "logTimeMs", "latestDeadlineMs"] as const;
type Progress = Readonly<Record<"index" | (typeof PROGRESS)[number], number>>;
type Fail = (problem: string) => void;

export class SplitChecks {
  readonly counts: SplitCounts = { splits: 0, replays: 0, skips: 0 };
  readonly #options: SplitChecksOptions;
  readonly #splits: KnownSplit[] = [];
  /** By group: its state at the highest applied index. */
  readonly #progress = new Map<GroupId, Progress>();
  /** The end of each replica's range at its last check. */
  readonly #ends = new Map<Replica, ShardId>();
  readonly #withData = new Set<Replica>();
  readonly #innerShards = new Set<number>();
  /** The shards at which a group begins or ends. */
  readonly #boundaries = new Set<number>();

  constructor(options: SplitChecksOptions) {
    this.#options = options;
  }

  /** Whether the shard has ever been in one group with the shard before it. */
  isInnerShard(shard: number): boolean {
    return this.#innerShards.has(shard);
  }

  /** The shards that no split has separated from `shard` so far, on any node. */
  groupOf(shard: number): readonly ShardId[] {
    const first = Math.max(0, ...[...this.#boundaries].filter((at) => at <= shard));
    const end = Math.min(this.#options.shards, ...[...this.#boundaries].filter((at) => at > shard));
    return shardsIn(shardRange(first, end));
  }

  inheritedTerm(group: GroupId): number | undefined {
    return this.#options.history(group).origin?.term;
  }

  /** See `StateChecks.appliesSplit`. */
  applies(machine: SimulatedMachine, parent: GroupId, index: number): void {
    const replica = machine.components?.host.group(parent);
    const known = this.#splits.find((split) => split.parent === parent && split.index === index);
    const { appliedBy, at } = known ?? this.#addSplit(machine, replica!);
    if (appliedBy.has(machine)) this.counts.replays++;
    appliedBy.add(machine);
    if (replica !== undefined) this.#ends.set(replica, at);
  }

  /** Checks a replica of a data group between the turns of its node. */
  check(machine: SimulatedMachine, replica: Replica, log: GroupLogStatus): void {
    const { shards, group } = replica;
    const fail: Fail = (problem) => this.#options.fail(`${machine.name}: ${formatRange(shards)}: ${problem}`);
    const end = this.#ends.get(replica);
    if (end === undefined) this.#checkNew(machine, replica, fail);
    else if (shards.end < end) {
      if (this.#withData.has(replica)) this.counts.skips++;
      if (machine.hasIntactData && storesKeys(machine, shardRange(shards.end, end)))
        fail("keeps keys of the upper shards after a narrower snapshot");
    }
    this.#ends.set(replica, shards.end);
    for (const split of this.#splits) {
      split.isRecorded ||= this.#options.machines.some(
        ({ components }) => components?.membership.metadata.shards[split.at]?.shards.first === split.at,
      );
      if (!split.isRecorded && (split.parent === group || split.at === shards.first))
        this.#checkUnrecorded(log, split, fail);
      if (split.parent === group) this.#checkParent(machine, replica, log, split, fail);
    }
    if (log.appliedIndex === 0 || !replica.hasData) return;
    this.#withData.add(replica);
    this.#checkProgress(machine, replica, fail);
  }

  /** A shard of which the node stores keys although none of its replicas serves it. */
  strayShard(machine: SimulatedMachine): ShardId | undefined {
    const { host } = machine.components!;
    return shardsIn(shardRange(0, this.#options.shards)).find(
      (shard) => host.replicaOf(shard) === undefined && storesKeys(machine, shardRange(shard)),
    );
  }

  #addSplit(machine: SimulatedMachine, replica: Replica): KnownSplit {
    const { history, fail } = this.#options;
    const {
      group: parent,
      appliedIndex: index,
      shards: { end: at },
    } = replica;
    const child = groupOfShard(at);
    const what = `${machine.name} splits the group of shard ${shardOfGroup(parent)} at shard ${at}`;
    if (history(child).commit > 0) fail(`${what}, but that group exists already`);
    if (decodeMeta(replica.metaForSeal()).membership.configuration.outgoing.length > 0)
      fail(`${what} in a joint configuration`);
    history(child).inherit(history(parent), index);
    if (replica.hasData) this.#progress.set(child, progressOf(machine, replica));
    this.counts.splits++;
    this.#boundaries.add(at);
    this.#splits.push({ parent, index, at, appliedBy: new Set(), isRecorded: false });
    return this.#splits.at(-1)!;
  }

  #checkNew(machine: SimulatedMachine, replica: Replica, fail: Fail): void {
    const { first, end } = replica.shards;
    this.#boundaries.add(first).add(end);
    for (let shard = first + 1; shard < end; shard++) this.#innerShards.add(shard);
    for (const other of machine.components!.host.replicas) {
      if (other === replica || other.group === SYSTEM_GROUP) continue;
      if (other.shards.first < end && first < other.shards.end)
        fail(`overlaps the replica of ${formatRange(other.shards)}`);
    }
    if (replica.appliedIndex !== this.#options.history(replica.group).origin?.index) return;
    for (const shard of shardsIn(replica.shards)) this.#options.checkContent(machine, shard);
  }

  #checkParent(
    machine: SimulatedMachine,
    replica: Replica,
    log: GroupLogStatus,
    { at, index }: KnownSplit,
    fail: Fail,
  ): void {
    const { appliedIndex, commitIndex, membersIndex } = log;
    const coversChild = hasShard(replica.shards, at);
    if (appliedIndex > 0 && coversChild !== appliedIndex < index)
      fail(`has this range at index ${appliedIndex}, but entry ${index} splits the group at shard ${at}`);
    if (!coversChild) return;
    if (
      commitIndex < index &&
      !machine.hasBadDisk &&
      machine.durableLog.group(groupOfShard(at)).lastIndex > 0
    )
      fail(
        `the disk has a log of the child, but the commit index ${commitIndex} is before the split at ${index}`,
      );
    const hasSplit =
      machine.durableLog.group(replica.group).termOf(index) === this.inheritedTerm(groupOfShard(at));
    if (hasSplit && membersIndex > index && machine.components!.host.replicaOf(at) === replica)
      fail(
        `uses the members of entry ${membersIndex} for shard ${at}, which left the group with entry ${index}`,
      );
  }

  #checkUnrecorded(log: GroupLogStatus, { parent, index, at }: KnownSplit, fail: Fail): void {
    if (log.appliedIndex < index) return;
    if (log.membersIndex > index)
      fail(`entry ${log.membersIndex} changes the members before the split at ${index} is recorded`);
    if (log.shard === at || log.firstIndex <= index) return;
    for (const { name, hasBadDisk, durableLog } of this.#options.machines) {
      if (
        !hasBadDisk &&
        log.voters.some((voter) => voter === name) &&
        durableLog.group(parent).lastIndex < index
      )
        fail(`has compacted the split at ${index}, which is not recorded and which ${name} lacks`);
    }
  }

  #checkProgress(machine: SimulatedMachine, replica: Replica, fail: Fail): void {
    const { group, term, appliedIndex } = replica;
    const { origin } = this.#options.history(group);
    if (origin !== undefined && (appliedIndex < origin.index || term < origin.term))
      fail(
        `is at index ${appliedIndex} in term ${term}, before its split at index ${origin.index} in term ${origin.term}`,
      );
    const known = this.#progress.get(group);
    if (known !== undefined && appliedIndex < known.index) return;
    const now = progressOf(machine, replica);
    for (const name of PROGRESS) {
      if (known !== undefined && now[name] < known[name])
        fail(`${name} falls from ${known[name]} to ${now[name]} at index ${appliedIndex}`);
    }
    this.#progress.set(group, now);
  }
}

function storesKeys(machine: SimulatedMachine, shards: ShardRange): boolean {
  const [gte, lt] = spanOfShards(shards);
  using keys = machine.components!.engine.iterate({ gte, lt, limit: 1, keysOnly: true });
  return keys.next();
}

function progressOf(machine: SimulatedMachine, { group, appliedIndex, logTimeMs }: Replica): Progress {
  const { revision, latestDeadlineMs } = machine.components!.host.group(group)!.machine!.data;
  return { index: appliedIndex, revision, logTimeMs, latestDeadlineMs };
}
