import { type ShardId, SYSTEM_GROUP, shardOfGroup } from "../../../protocol/ids.ts";
import type { ConfigurationReport } from "../../../protocol/peer/peer-messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Membership } from "../membership/membership.ts";

export interface ReportDependencies {
  readonly host: Pick<ReplicaHost, "replicas" | "active">;
  readonly membership: Pick<Membership, "metadata">;
}

const REPORT_AGAIN_MS = 1000;
/** A leader of a newer term repeats the last report after it has led for this long. */
const LATER_TERM_MS = 10_000;

/** Tells the system group about the groups that this node leads. */
export class GroupReports {
  readonly #deps: ReportDependencies;
  /** By first shard: the log index, term and time of the group's last report. */
  readonly #reported = new Map<
    ShardId,
    { readonly index: number; readonly term: number; readonly atMs: number }
  >();
  /** By first shard: the last term in which this node led the group, and since when. */
  readonly #led = new Map<ShardId, { readonly term: number; readonly sinceMs: number }>();
  /** The last time that all replicas were checked for reports. */
  #checkedAllMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ReportDependencies) {
    this.#deps = deps;
  }

  /**
   * Returns a report for each group that this node leads and whose members, range or pin differ from the
   * metadata. A report that was lost is repeated after a while.
   *
   * Unchanged members are reported once per term, after some time. The reason is that a membership change
   * that was never committed may have left a replica on a node that believes it is a member. Only a report
   * from a newer term proves to that node that the change was lost.
   */
  take(nowMs: number): readonly ConfigurationReport[] {
    const { host, membership } = this.#deps;
    const { shards } = membership.metadata;
    const reports: ConfigurationReport[] = [];
    for (const replica of this.#mustCheckAll(nowMs) ? host.replicas : host.active) {
      if (!replica.isLeader || replica.group === SYSTEM_GROUP) continue;
      const shard = shardOfGroup(replica.group);
      const set = shards[shard];
      if (set === undefined) continue;
      const { membersIndex, term } = replica;
      const isPinned = replica.machine?.isPinned === true;
      const known = set.current;
      const isUnrecorded = set.shards.first !== shard || (isPinned && !set.isPinned);
      const isChanged =
        membersIndex > known.index ||
        (membersIndex === known.index && this.#isLaterTerm(shard, known.term, term, nowMs));
      if (!isUnrecorded && !isChanged) continue;
      const last = this.#reported.get(shard);
      const isReported = last?.index === membersIndex && last.term === term;
      if (isReported && nowMs < last.atMs + REPORT_AGAIN_MS) continue;
      const members = replica.committedMembers;
      if (members === undefined) continue;
      this.#reported.set(shard, { index: members.index, term, atMs: nowMs });
      const width = widthOf(replica.shards);
      reports.push(width === 1 ? { shard, ...members } : { shard, ...members, width, isPinned });
    }
    return reports;
  }

  /** Quiescent groups rarely have anything to report, so they are checked only now and then. */
  #mustCheckAll(nowMs: number): boolean {
    if (nowMs < this.#checkedAllMs + REPORT_AGAIN_MS) return false;
    this.#checkedAllMs = nowMs;
    return true;
  }

  /** Whether this node has led the group for a while in a term newer than `known`. */
  #isLaterTerm(shard: ShardId, known: number, term: number, nowMs: number): boolean {
    if (term <= known) return false;
    const led = this.#led.get(shard);
    if (led?.term === term) return nowMs >= led.sinceMs + LATER_TERM_MS;
    this.#led.set(shard, { term, sinceMs: nowMs });
    return false;
  }
}
