/**
 * What `recover` will do, worked out from the status of the cluster: which groups have lost their majority, and which surviving replica of
 * each has the newest log. By Raft's election rule (§5.4.1) that log has everything that another survivor may know to be committed.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, ShardStatus } from "../../protocol/messages.ts";

export interface RecoveredGroup {
  /** The shard's number; -1: the system group. */
  readonly shard: number;
  /** The node whose replica continues the group, and its address. */
  readonly from: NodeId;
  readonly address: string;
  /** Every write up to this time is there, in milliseconds since the epoch. Later ones may be missing, unless it `isComplete`. */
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
  /** The address of the node that leads the system group, now or after its recovery. */
  readonly coordinator: string;
}

interface Survivor {
  readonly id: NodeId;
  readonly address: string;
  readonly replica: ShardStatus;
}

const SYSTEM_SHARD = -1;

/** `named`: the nodes that the operator calls lost; none: all that are down. Returns a sentence if recovery is impossible or pointless. */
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
  const old = answering.find(({ status }) => status!.shards.some(({ lastTerm }) => lastTerm === undefined));
  if (old !== undefined)
    return `${old.id} runs version ${old.status!.version}, which can't recover. Update it first.`;

  const lost = new Set(silent.map(({ id }) => id).filter(isNamed));
  const groups: RecoveredGroup[] = [];
  const gone: number[] = [];
  for (const shard of [SYSTEM_SHARD, ...shards.map((row) => row.shard)]) {
    const survivors = answering.flatMap(({ id, address, status }): Survivor[] => {
      const replica = status!.shards.find((row) => row.shard === shard);
      // A replica without members never had the data.
      return replica === undefined || replica.voters.length === 0 ? [] : [{ id, address, replica }];
    });
    const newest = survivors.sort(byLog)[0];
    if (newest === undefined) {
      const holder = silent.find(({ id }) => !lost.has(id));
      if (holder !== undefined) {
        return `${holder.id} is down, and may have ${nameOf(shard)}. Start it, or name it as lost too.`;
      }
      gone.push(shard);
      continue;
    }
    const { id: from, address, replica } = newest;
    const members = [...replica.voters, ...replica.outgoing, ...replica.learners];
    // An interrupted recovery may have removed some of the lost nodes already.
    const isLost = (id: NodeId) => lost.has(id) || !nodes.some((node) => node.id === id);
    if (![replica.voters, replica.outgoing].some((voters) => isMajority(voters.filter(isLost), voters)))
      continue;
    const missing = members.find((id) => !isLost(id) && !answering.some((node) => node.id === id));
    if (missing !== undefined) {
      return `${missing} is down, and may have newer data of ${nameOf(shard)}. Start it, or name it as lost too.`;
    }
    for (const id of members) if (isLost(id)) lost.add(id);
    // While the voters change, the outgoing ones have every earlier write.
    const voters = replica.outgoing.length > 0 ? replica.outgoing : replica.voters;
    const isComplete = 2 * voters.filter(isLost).length <= voters.length;
    groups.push({ shard, from, address, completeUntilMs: replica.logTimeMs ?? 0, isComplete });
  }
  if (groups.length === 0 && gone.length === 0) {
    return "every shard still has a majority, so there is nothing to recover. Use remove or replace for a node that is lost.";
  }
  const leader = answering.find(({ status }) =>
    status!.shards.some(({ shard, role }) => shard === SYSTEM_SHARD && role === "leader"),
  );
  const coordinator = groups.find(({ shard }) => shard === SYSTEM_SHARD)?.address ?? leader?.address;
  if (coordinator === undefined) return "the system group is electing a leader. Try again in a few seconds.";
  return {
    lost: [...lost].sort(),
    lostAddresses: silent.filter(({ id }) => lost.has(id)).map(({ address }) => address),
    survivors: answering.map(({ address }) => address),
    groups,
    gone,
    coordinator,
  };
}

/** Whether so many of `voters` are in `some` that the others can't decide. */
function isMajority(some: readonly NodeId[], voters: readonly NodeId[]): boolean {
  return voters.length > 0 && 2 * (voters.length - some.length) <= voters.length;
}

/** The newest log first. Of equal ones always the same, so that a repeated recovery does not choose another one. */
function byLog(a: Survivor, b: Survivor): number {
  const [one, other] = [a.replica, b.replica];
  return other.lastTerm! - one.lastTerm! || other.lastIndex - one.lastIndex || (a.id < b.id ? -1 : 1);
}

export const nameOf = (shard: number): string =>
  shard === SYSTEM_SHARD ? "the system group" : `shard ${shard}`;
