/**
 * What `recover` will do, worked out from the status of the cluster: which groups have lost their majority,
 * and which surviving replica of each has the newest log. By Raft's election rule (§5.4.1) that log has
 * everything that another survivor may know to be committed.
 *
 * The plan has one row per shard, because survivors may disagree about the ranges. A child is newer than any
 * parent that missed its split.
 */

import { rangeOf, type ShardRow, SYSTEM_SHARD, shardRow } from "../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, ShardStatus } from "../../protocol/messages.ts";
import { shardsIn } from "../../protocol/shard-range.ts";
import { hasCoordinator } from "../health/transactions.ts";

export interface RecoveredGroup extends ShardRow {
  /** The shard's number; -1: the system group. */
  readonly shard: number;
  /** The node whose replica continues the group, and its address. */
  readonly from: NodeId;
  readonly address: string;
  /**
   * Every write up to this time is there, in milliseconds since the epoch. Later ones may be missing, unless
   * it `isComplete`.
   */
  readonly completeUntilMs: number;
  /** Each acknowledged write was on one of the survivors at least. */
  readonly isComplete: boolean;
}

export interface RecoveryPlan {
  readonly lost: readonly NodeId[];
  readonly lostAddresses: readonly string[];
  /** The addresses of all nodes that answer. */
  readonly survivors: readonly string[];
  /** The system group comes first. */
  readonly groups: readonly RecoveredGroup[];
  /** Shards of which no replica is left. They start again without data. */
  readonly gone: readonly number[];
  /** Shards that a later plan decides, when the survivors have finished a split. */
  readonly deferred?: readonly number[];
  /** Set if a transaction across groups may keep its writes in some groups, and lose those in others. */
  readonly mayDivideTransactions?: true;
  /** The address of the node that leads the system group, now or after its recovery. */
  readonly coordinator: string;
}

interface Survivor {
  readonly id: NodeId;
  readonly address: string;
  readonly replica: ShardStatus;
}

export const SPLIT_UNFINISHED =
  "the surviving nodes have not finished a split yet. Try again in a few seconds.";

/**
 * `named`: the nodes that the operator calls lost; none: all that are down. Returns a sentence if recovery is
 * impossible or pointless.
 */
export function planRecovery(
  { nodes, shards }: ClusterStatus,
  named: readonly string[],
): RecoveryPlan | string {
  const answering = nodes.filter(({ status }) => status !== null);
  const silent = nodes.filter(({ status }) => status === null);
  for (const name of named) {
    const node = nodes.find(({ id }) => id === name);
    if (node === undefined) return `there is no node ${name}.`;
    if (node.status !== null) return `${name} responds, so it is not lost.`;
  }
  const isNamed = (id: NodeId) => named.length === 0 || named.includes(id);
  const doubtful = silent.find(({ id, state }) => isNamed(id) && state !== "dead" && state !== "left");
  if (doubtful !== undefined) {
    return `${doubtful.id} does not respond, but the other nodes have not declared it dead yet. Try again in a few seconds.`;
  }

  const lost = new Set(silent.map(({ id }) => id).filter(isNamed));
  const groups: RecoveredGroup[] = [];
  const gone: number[] = [];
  const deferred: number[] = [];
  const sources = new Map(
    [SYSTEM_SHARD, ...shards.map((row) => row.shard)].map((shard) => [shard, newestOf(shard, answering)]),
  );
  for (const [shard, newest] of sources) {
    if (
      newest === undefined ||
      isIncomplete(newest) ||
      (isEmpty(newest) &&
        shard !== SYSTEM_SHARD &&
        newest.replica.voters.some((id) => !answering.some((node) => node.id === id)))
    ) {
      const holder = silent.find(({ id }) => !lost.has(id));
      if (holder !== undefined) {
        return `${holder.id} is down, and may have ${nameOf(shard)}. Start it, or name it as lost too.`;
      }
      if (newest === undefined || isEmpty(newest)) gone.push(shard);
      // An empty voter restarts the group itself, and an incomplete replica continues with what it has.
      if (newest !== undefined)
        groups.push({
          ...shardRow(rangeOf(newest.replica), shard),
          from: newest.id,
          address: newest.address,
          completeUntilMs: isEmpty(newest) ? 0 : newest.replica.logTimeMs,
          isComplete: false,
        });
      continue;
    }
    const { id: from, address, replica } = newest;
    const members = [...replica.voters, ...replica.outgoing, ...replica.learners];
    // An interrupted recovery may have removed some of the lost nodes already.
    const isLost = (id: NodeId) => lost.has(id) || !nodes.some((node) => node.id === id);
    const hasLostMajority = [replica.voters, replica.outgoing].some((voters) =>
      isMajority(voters.filter(isLost), voters),
    );
    const hasMissedSplit =
      replica.group !== undefined && replica.group.end > rangeOf(shards[replica.group.first]!).end;
    // An interrupted recovery may have left a replica that leads alone, but has not repeated its splits.
    const isUnfinished = hasMissedSplit && members.join() === from;
    if (!hasLostMajority && !isUnfinished) continue;
    if (replica.lacksData) {
      return (
        `${from} has the newest log of ${nameOf(shard)}, but has set its damaged data aside. Stop ${from}. Then either salvage ` +
        `that data with flotilla engine repair --last-copy and start ${from} again, or name ${from} as lost too.`
      );
    }
    if (mustWait(newest, sources, shards)) {
      deferred.push(shard);
      continue;
    }
    const missing = members.find((id) => !isLost(id) && !answering.some((node) => node.id === id));
    if (missing !== undefined) {
      return `${missing} is down, and may have newer data of ${nameOf(shard)}. Start it, or name it as lost too.`;
    }
    for (const id of members) if (isLost(id)) lost.add(id);
    // While the voters change, the outgoing ones have every earlier write.
    const voters = replica.outgoing.length > 0 ? replica.outgoing : replica.voters;
    const isComplete = !hasMissedSplit && 2 * voters.filter(isLost).length <= voters.length;
    groups.push({
      shard,
      ...(replica.group && { group: replica.group }),
      from,
      address,
      completeUntilMs: replica.logTimeMs,
      isComplete,
    });
  }
  if (groups.length === 0 && gone.length === 0) {
    if (deferred.length > 0) return SPLIT_UNFINISHED;
    return "every shard still has a majority, so there is nothing to recover. Use remove or replace for a node that is lost.";
  }
  const leader = answering.find(({ status }) =>
    status!.shards.some(({ shard, role }) => shard === SYSTEM_SHARD && role === "leader"),
  );
  const coordinator = groups.find(({ shard }) => shard === SYSTEM_SHARD)?.address ?? leader?.address;
  if (coordinator === undefined) return "the system group is electing a leader. Try again in a few seconds.";
  const mayLoseWrites =
    gone.length + deferred.length > 0 ||
    groups.some(({ shard, isComplete }) => shard !== SYSTEM_SHARD && !isComplete);
  return {
    lost: [...lost].sort(),
    lostAddresses: silent.filter(({ id }) => lost.has(id)).map(({ address }) => address),
    survivors: answering.map(({ address }) => address),
    groups,
    gone,
    ...(deferred.length > 0 && { deferred }),
    ...(mayLoseWrites && hasCoordinator({ nodes, shards }) && { mayDivideTransactions: true }),
    coordinator,
  };
}

function newestOf(shard: number, answering: ClusterStatus["nodes"]): Survivor | undefined {
  const survivors = answering.flatMap(({ id, address, status }): Survivor[] => {
    const replica = status!.shards.find((row) => row.shard === shard);
    if (replica === undefined) return [];
    const survivor = { id, address, replica };
    return isIncomplete(survivor) && (isEmpty(survivor) || shard === SYSTEM_SHARD) ? [] : [survivor];
  });
  return survivors.sort(
    (a, b) =>
      Number(isIncomplete(a)) - Number(isIncomplete(b)) ||
      Number(isEmpty(a)) - Number(isEmpty(b)) ||
      firstShardOf(b) - firstShardOf(a) ||
      byLog(a, b),
  )[0];
}

/**
 * Whether a replica must not continue yet. Either its group continues from another survivor, whose log may
 * still give this one its child. Or a child lives elsewhere and is not in the metadata, so this replica would
 * accept writes for the child's shards.
 */
function mustWait(
  { id, replica: { group } }: Survivor,
  sources: ReadonlyMap<number, Survivor | undefined>,
  recorded: ClusterStatus["shards"],
): boolean {
  if (group === undefined) return false;
  return (
    sources.get(group.first)!.id !== id ||
    shardsIn(group).some(
      (shard) =>
        shard > group.first &&
        firstShardOf(sources.get(shard)!) === shard &&
        rangeOf(recorded[shard]!).first !== shard,
    )
  );
}

const isEmpty = ({ replica }: Survivor): boolean => replica.lastIndex === 0;
/** A new replica that does not know the members yet. It has at most the start of the log. */
const isIncomplete = ({ replica }: Survivor): boolean => replica.voters.length === 0;
const firstShardOf = ({ replica }: Survivor): number => replica.group?.first ?? replica.shard;

/** Whether so many of `voters` are in `some` that the others can't decide. */
function isMajority(some: readonly NodeId[], voters: readonly NodeId[]): boolean {
  return voters.length > 0 && 2 * (voters.length - some.length) <= voters.length;
}

/**
 * The newest log first. Of equal ones always the same, so that a repeated recovery does not choose another
 * one.
 */
function byLog(a: Survivor, b: Survivor): number {
  const [one, other] = [a.replica, b.replica];
  return (
    other.lastTerm - one.lastTerm ||
    other.lastIndex - one.lastIndex ||
    Number(one.lacksData === true) - Number(other.lacksData === true) ||
    (a.id < b.id ? -1 : 1)
  );
}

export const nameOf = (shard: number): string =>
  shard === SYSTEM_SHARD ? "the system group" : `shard ${shard}`;
