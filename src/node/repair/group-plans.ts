/**
 * The data groups in a repair: the state with which each one starts, and the entries that it then applies.
 *
 * A group continues from its meta, and keeps the entries up to the first gap. If the newest meta is lost, the
 * revisions of the rows tell which entries the tables have.
 */
import { COORDINATOR_SHARD } from "../../../protocol/client/coordinated.ts";
import {
  type GroupId,
  groupOfShard,
  indexPlus,
  type LogIndex,
  logIndex,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
  term,
} from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import {
  formatRange,
  hasShard,
  type ShardRange,
  shardRange,
  shardsIn,
  widthOf,
} from "../../../protocol/shard-range.ts";
import { type ClusterMetadata, groupsOf, initialRangeOf } from "../../cluster/system/cluster-metadata.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { NO_MEMBERS } from "../../raft/configuration.ts";
import { emptyMeta, type GroupMeta, shardsInMeta } from "../../replica/group-meta.ts";
import { splitIn } from "../../replica/state/entry-codec.ts";
import { FIRST_REVISION } from "../../replica/state/group-data.ts";
import { receiptsOf } from "../../replica/state/hidden-keyspaces.ts";
import { KeyspaceGate } from "../../replica/state/keyspace-gate.ts";
import { keyspaceAt, shardAt } from "../../replica/state/keyspace-shards.ts";
import { decodeDump, encodeDump, type MachineDump } from "../../replica/state/machine-dump.ts";
import type { SessionDump } from "../../replica/state/session-dump.ts";
import { revisionAt } from "../../replica/write/restore-executor.ts";
import type { DataSurvey } from "./data-survey.ts";
import { commandsOf, encodeCommands, revisionOf, timeOf, writesOf } from "./entry-commands.ts";
import { EntryFilter } from "./entry-filter.ts";
import { faultOfLog, type GroupPlan, hasGap, keptLogOf, lastOf } from "./kept-log.ts";
import { type KeyPlace, keyName } from "./places.ts";
import type { SalvagedGroup, SalvagedLog } from "./salvage-raft-log.ts";
import type { StoredMeta } from "./stored-tables.ts";
import { adaptCommits } from "./unfinished-commits.ts";

export interface GroupsInput {
  readonly metas: ReadonlyMap<GroupId, StoredMeta>;
  readonly log: SalvagedLog;
  readonly data: DataSurvey;
  readonly metadata: ClusterMetadata;
  readonly hasPeers: boolean;
  readonly nowMs: number;
}

/** A new group of several shards begins after this entry. */
const ORIGIN = { index: logIndex(1), term: term(1) };
const NO_SESSIONS: SessionDump = [1, []];

export class GroupPlans {
  readonly plans = new Map<GroupId, GroupPlan>();
  readonly filter: EntryFilter;
  /** What keeps a node from starting, or from applying its log. */
  readonly faults: string[] = [];
  readonly losses: string[] = [];
  /** By name: the keys that readable entries behind a gap write. */
  readonly leftOut = new Map<string, KeyPlace>();
  readonly #input: GroupsInput;
  readonly #firstShards: readonly ShardId[];
  /** The groups that may have issued revisions of which no trace is left. */
  readonly #shortened = new Set<GroupPlan>();

  constructor(input: GroupsInput) {
    this.#input = input;
    this.filter = new EntryFilter(input.data);
    this.#firstShards = firstShardsOf(input);
    // A parent comes before the groups that have split off from it.
    for (const first of this.#firstShards) this.#plan(first);
    const plans = [...this.plans.values()];
    for (const commands of adaptCommits(plans, this.filter)) this.#append(plans[0]!, commands);
    for (const plan of this.#shortened) this.#skipRevisions(plan);
  }

  #plan(first: ShardId): void {
    const { log, metas } = this.#input;
    const group = groupOfShard(first);
    const old = log.group(group);
    const stored = metas.get(group);
    const plan =
      stored?.isOutdated === false ? this.#continued(group, stored) : this.#withoutMeta(first, stored?.meta);
    const { entries } = plan.kept;
    const dump = plan.meta && decodeDump(plan.meta.dump);
    for (const [name] of dump?.receipts ?? []) this.filter.receipts.add(name);
    plan.kept.entries = this.filter.adapt(entries, dump?.activeRestore ? 0 : plan.revision);
    this.plans.set(group, plan);

    const last = lastOf(plan.kept).index;
    const name = formatRange(plan.shards);
    const timeMs = entries.reduce((max, entry) => Math.max(max, timeOf(entry)), plan.meta?.logTimeMs ?? 0);
    const writes = `${name}: the writes${timeMs > 0 ? ` after ${new Date(timeMs).toISOString()}` : ""}`;
    const fault = faultOfLog(old, plan.kept, plan.meta);
    if (fault !== undefined) this.faults.push(`${name}: ${fault}`);
    if (hasGap(old, plan.kept)) {
      this.losses.push(`${writes} are lost: the log entries ${last + 1} to ${old.last.index}`);
      for (const entry of old.entries.values())
        if (entry.index > last) for (const write of writesOf(entry)) this.leftOut.set(keyName(write), write);
      this.#shortened.add(plan);
    } else if (log.mayLackEnd(group)) {
      // A clean stop moves all writes into the newest table, which has the newest meta.
      const unless = stored?.isOutdated === false ? "; after a clean stop of the node, there were none" : "";
      this.losses.push(`${writes} are lost, if there were any${unless}`);
      this.#shortened.add(plan);
    }
  }

  #continued(group: GroupId, { meta, hasLostData }: StoredMeta): GroupPlan {
    const shards = shardsInMeta(group, meta);
    const kept = keptLogOf(this.#input.log.group(group), meta);
    const dump = decodeDump(meta.dump);
    let { revision } = dump;
    if (hasLostData) {
      this.faults.push(`${formatRange(shards)}: the replica has given up its data`);
      // The node must apply the whole interrupted entry again.
      for (const command of kept.entries.slice(0, 1).flatMap(commandsOf))
        if (command.kind === "effects" && command.mutations.length > 0)
          revision = Math.min(revision, command.revision - 1);
    }
    return {
      shards,
      kept,
      revision,
      meta: { ...meta, dump: this.#corrected({ ...dump, revision }, shards) },
    };
  }

  #withoutMeta(first: ShardId, outdated: GroupMeta | undefined): GroupPlan {
    const { log, data, metadata } = this.#input;
    const group = groupOfShard(first);
    const old = log.group(group);
    const parent = [...this.plans.values()].findLast((plan) =>
      hasShard(this.#rangeBefore(plan, first), first),
    );
    if (parent !== undefined) return this.#splitOff(parent, first);
    const initial = initialRangeOf(metadata, first);
    const origin = widthOf(initial) > 1 && old.last.index > 0 ? ORIGIN : emptyMeta(NO_MEMBERS).base;
    const hasRows = shardsIn(initial).some((shard) => data.shards.has(shard));
    if (outdated !== undefined || hasRows || initial.first !== first || old.compacted.index > origin.index)
      return this.#rebuilt(first, outdated);
    const kept = keptLogOf(old, { applied: origin.index, base: origin });
    return { shards: initial, kept, meta: undefined, revision: widthOf(initial) > 1 ? FIRST_REVISION : 0 };
  }

  /** The shards of a group after those of its splits that come before a split at `at`. */
  #rangeBefore({ shards, kept }: GroupPlan, at: ShardId): ShardRange {
    const ends = kept.entries.flatMap((entry) => splitIn(entry)?.at ?? []);
    const own = ends.indexOf(at);
    return shardRange(shards.first, Math.min(shards.end, ...(own < 0 ? ends : ends.slice(0, own))));
  }

  /** A group that begins when the node applies its parent's entries. */
  #splitOff(parent: GroupPlan, at: ShardId): GroupPlan {
    const shards = shardRange(at, this.#rangeBefore(parent, at).end);
    const logged = parent.kept.entries.find((entry) => splitIn(entry)?.at === at);
    // The cluster metadata may have recorded a split whose entry is lost.
    if (logged === undefined) this.#append(parent, [{ kind: "split", at, discardsChild: false }]);
    const { index, term } = logged ?? lastOf(parent.kept);
    const entries = logged === undefined ? [] : this.#input.log.group(groupOfShard(at)).after(index);
    return { shards, kept: { start: { index, term }, entries }, meta: undefined, revision: parent.revision };
  }

  /** Makes a meta that fits the rows. */
  #rebuilt(first: ShardId, outdated: GroupMeta | undefined): GroupPlan {
    const { log, data, metadata } = this.#input;
    const old = log.group(groupOfShard(first));
    const { current, shards: recorded } = metadata.shards[first]!;
    const end = old.base === undefined ? recorded.end : first + old.base.width;
    const shards = shardRange(first, Math.min(end, ...this.#firstShards.filter((next) => next > first)));
    const withRows = shardsIn(shards).filter((shard) => data.shards.has(shard));
    const revision = Math.max(
      outdated ? decodeDump(outdated.dump).revision : 0,
      widthOf(initialRangeOf(metadata, first)) > 1 ? FIRST_REVISION : 0,
      ...withRows.map((shard) => data.shards.get(shard)!.revision),
    );
    const before = outdated ?? emptyMeta(NO_MEMBERS);
    const applied = lastEntryInRows(old, before.applied, revision);
    const { index, configuration } = old.base?.membership ?? { index: current.index, configuration: current };
    const sessions = shardsIn(shards).map(() => NO_SESSIONS);
    const dump = {
      sessions,
      revision,
      latestDeadlineMs: 0,
      keyspaces: [],
      withDependents: [],
    };
    const meta: GroupMeta = {
      ...before,
      applied,
      bank: data.keys.bank(withRows[0] ?? first),
      membership: { index: logIndex(Math.min(index, applied)), configuration },
      dump: this.#corrected(dump, shards),
    };
    const plan = { shards, kept: keptLogOf(old, meta), meta, revision };
    this.faults.push(`${formatRange(shards)}: the state of the group is missing from the tables`);
    this.losses.push(
      `${formatRange(shards)}: popped elements that wait for their receipts are not redelivered, and a running transaction across groups may be incomplete`,
    );
    this.#shortened.add(plan);
    return plan;
  }

  /** Removes from a group's state what may contradict the repaired rows. */
  #corrected(dump: MachineDump, shards: ShardRange): unknown {
    const { data } = this.#input;
    const facts = shardsIn(shards).flatMap((shard) => data.shards.get(shard) ?? []);
    const hasRow = (name: string, place: number): boolean =>
      data.intactKeys.has(
        keyName({ shard: shardAt(place), keyspace: receiptsOf(keyspaceAt(place)), key: bytesOfName(name) }),
      );
    return encodeDump({
      ...dump,
      // A session could confirm a lost write to a retry, or need a stored reply that is lost. But old
      // commands take effect only within their sessions.
      sessions:
        dump.revision === 0
          ? dump.sessions
          : dump.sessions.map((table): SessionDump => [(table as SessionDump)[0], []]),
      // The node counts the keys again, and deletes those of dropped keyspaces again.
      counters: [],
      keyspaces: new KeyspaceGate().dump(),
      receipts: dump.receipts?.filter(([name, place, , , row]) => row !== null || hasRow(name, place)),
      // A deleted key may have reappeared.
      latestDeadlineMs: Math.max(dump.latestDeadlineMs, ...facts.map((fact) => fact.latestDeadlineMs)),
      withDependents: [
        ...new Set([...dump.withDependents, ...facts.flatMap((fact) => [...fact.withDependents])]),
      ],
      withChunks: facts.flatMap((fact) => [...fact.withChunks]),
    });
  }

  /**
   * Keeps revisions, which clients use as fencing tokens, from repeating. `Replica.continueAlone` does the
   * same.
   */
  #skipRevisions(plan: GroupPlan): void {
    const { nowMs } = this.#input;
    const seen = plan.kept.entries.reduce((max, entry) => Math.max(max, revisionOf(entry)), plan.revision);
    if (seen === 0 || lastOf(plan.kept).index === 0) return;
    const revision = Math.max(seen + 1, revisionAt(nowMs));
    this.#append(plan, [{ kind: "effects", revision, completion: undefined, mutations: [] }]);
    if (plan.shards.first === COORDINATOR_SHARD)
      this.#append(plan, [{ kind: "batchCommand", command: { kind: "recover" } }]);
  }

  #append({ kept }: GroupPlan, commands: readonly LogCommand[]): void {
    const { index, term } = lastOf(kept);
    kept.entries.push({
      index: indexPlus(index, 1),
      term,
      kind: "commands",
      data: encodeCommands(commands, 0),
    });
  }
}

/**
 * The last entry that rows up to `revision` show to be applied, and at least `known`. The tables may also
 * have later entries that left no row, such as deletions. A node can apply those twice, but not a split.
 */
function lastEntryInRows({ entries, compacted }: SalvagedGroup, known: LogIndex, revision: number): LogIndex {
  // A replica that has applied nothing counts as empty. The first entry of a log never writes a key.
  let last = Math.max(known, compacted.index, 1);
  for (const entry of entries.values()) {
    const written = revisionOf(entry);
    if ((written > 0 && written <= revision) || splitIn(entry)) last = Math.max(last, entry.index);
  }
  return logIndex(last);
}

/** The first shards of the node's data groups, in ascending order. */
function firstShardsOf({ metas, log, data, metadata, hasPeers }: GroupsInput): ShardId[] {
  const logged = [...log.groups].flatMap(([group, { last }]) => (last.index > 0 ? [group] : []));
  const groups = [...metas.keys(), ...logged].filter((group) => group !== SYSTEM_GROUP);
  const stored = [...metas].flatMap(([group, { meta }]) =>
    group === SYSTEM_GROUP ? [] : [shardsInMeta(group, meta)],
  );
  // A group may have lost both its meta and its log. A single node has all groups.
  const recorded = groupsOf(metadata.shards).map(({ shards }) => shards);
  const others = hasPeers
    ? recorded
        .filter((shards) =>
          shardsIn(shards).some(
            (shard) => data.shards.has(shard) && !stored.some((range) => hasShard(range, shard)),
          ),
        )
        .map(({ first }) => first)
    : [...recorded.map(({ first }) => first), ...stored.map(({ end }) => end)];
  return [...new Set([...groups.map(shardOfGroup), ...others])]
    .filter((shard) => shard < metadata.shards.length && !log.group(groupOfShard(shard)).mustClear)
    .sort((a, b) => a - b);
}
