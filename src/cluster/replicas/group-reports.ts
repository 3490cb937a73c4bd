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
/** A new leader reports its group's members after this long, even if they have not changed. */
const LATER_TERM_MS = 10_000;

/** Reports the current members of the groups that this node leads, so that the metadata can record them. */
export class GroupReports {
  readonly #deps: ReportDependencies;
  /** The last report sent for each group, keyed by the group's first shard. */
  readonly #reported = new Map<
    ShardId,
    { readonly index: number; readonly term: number; readonly atMs: number }
  >();
  /** For each group, keyed by its first shard: the latest term in which this node led it, and since when. */
  readonly #led = new Map<ShardId, { readonly term: number; readonly sinceMs: number }>();
  #checkedAllMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ReportDependencies) {
    this.#deps = deps;
  }

  /**
   * Returns a report for each group that this node leads, if the metadata is out of date on the group's
   * members or its shards. The report is repeated until the metadata matches.
   *
   * A new leader sends one report even if nothing has changed. Suppose that the previous leader began to add
   * node N, but never committed the change. Only a report from a newer term tells N that it is not a member.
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
      const { term } = replica;
      const membersIndex = replica.membership.index;
      const known = set.current;
      const isUnrecorded = set.shards.first !== shard;
      const isChanged =
        membersIndex > known.index ||
        (membersIndex === known.index && this.#isLaterTerm(shard, known.term, term, nowMs));
      if (!isUnrecorded && !isChanged) continue;
      const last = this.#reported.get(shard);
      const isReported = last?.index === membersIndex && last.term === term;
      if (isReported && nowMs < last.atMs + REPORT_AGAIN_MS) continue;
      const members = replica.membership.committed;
      if (members === undefined) continue;
      this.#reported.set(shard, { index: members.index, term, atMs: nowMs });
      const width = widthOf(replica.shards);
      reports.push(width === 1 ? { shard, ...members } : { shard, ...members, width });
    }
    return reports;
  }

  /**
   * Whether to check idle groups too. That happens only once a second, because they rarely have anything to
   * report.
   */
  #mustCheckAll(nowMs: number): boolean {
    if (nowMs < this.#checkedAllMs + REPORT_AGAIN_MS) return false;
    this.#checkedAllMs = nowMs;
    return true;
  }

  /** Whether this node leads in a newer term than `known`, and has done so for at least `LATER_TERM_MS`. */
  #isLaterTerm(shard: ShardId, known: number, term: number, nowMs: number): boolean {
    if (term <= known) return false;
    const led = this.#led.get(shard);
    if (led?.term === term) return nowMs >= led.sinceMs + LATER_TERM_MS;
    this.#led.set(shard, { term, sinceMs: nowMs });
    return false;
  }
}
