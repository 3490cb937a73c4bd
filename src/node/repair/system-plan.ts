/**
 * The system group in a repair. Its state is the cluster metadata, which is all in the group's meta. If the
 * meta and the log have lost changes, the identity file and the data tell the most important ones.
 */
import { type KeyspaceId, keyspaceId, SYSTEM_GROUP } from "../../../protocol/ids.ts";

import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import type { Identity } from "../../cluster/membership/identity.ts";
import { firstVoters } from "../../cluster/membership/membership.ts";
import { type ClusterMetadata, initialRangeOf } from "../../cluster/system/cluster-metadata.ts";
import { dumpMetadata } from "../../cluster/system/system-encoding.ts";
import { applied, SystemMachine } from "../../cluster/system/system-machine.ts";
import { initialConfiguration } from "../../raft/configuration.ts";
import { emptyMeta, type GroupMeta } from "../../replica/group-meta.ts";
import { EntryReader } from "../../replica/state/entry-codec.ts";
import type { KeyspaceFact, KeyspaceMetadata } from "../../replica/state/keyspaces.ts";
import { faultOfLog, hasGap, type KeptLog, keptLogOf, lastOf } from "./kept-log.ts";
import type { SalvagedLog } from "./salvage-raft-log.ts";

export interface SystemInput {
  readonly identity: Identity;
  readonly stored: GroupMeta | undefined;
  readonly log: SalvagedLog;
  /** See `DataSurvey.areColocated`. */
  readonly keyspaces: ReadonlyMap<KeyspaceId, boolean>;
  /** The copy of the keyspaces in the leaderless engine, if any. */
  readonly noted: KeyspaceMetadata | undefined;
}

export interface SystemPlan {
  /** As it is once the node has applied the repaired log. */
  readonly metadata: ClusterMetadata;
  readonly kept: KeptLog;
  /** Replaces the stored meta. */
  readonly meta?: GroupMeta;
  /** See `GroupPlans.faults`. */
  readonly faults: readonly string[];
  readonly losses: readonly string[];
}

const LOSS =
  "the cluster metadata may lack its latest changes, such as new functions, join tokens, and the options of databases";

export function planSystemGroup(input: SystemInput): SystemPlan {
  const { identity, log } = input;
  const voters = firstVoters(identity.initialMembers.map(({ id }) => id));
  const stored =
    input.stored ?? emptyMeta(initialConfiguration(voters.length > 0 ? voters : [identity.node]));
  const old = log.group(SYSTEM_GROUP);
  const kept = keptLogOf(old, stored);
  const replayed = replay(stored, kept.entries);
  const fault = faultOfLog(old, kept, stored);
  const faults = fault === undefined ? [] : [`the system group: ${fault}`];
  const lacksEntries = hasGap(old, kept) || log.mayLackEnd(SYSTEM_GROUP);
  const losses = lacksEntries ? [LOSS] : [];
  const newest =
    input.noted && input.noted.version > replayed.keyspaces.version ? input.noted : replayed.keyspaces;
  const unknown = [...input.keyspaces].filter(([id]) => id >= newest.next).sort(([a], [b]) => a - b);
  const isBehind =
    replayed.version < identity.metadata.version || newest !== replayed.keyspaces || unknown.length > 0;
  if (!lacksEntries || !isBehind) return { metadata: replayed, kept, faults, losses };

  const found = unknown.map(
    ([id, colocated]): KeyspaceFact => ({
      id,
      name: `recovered-${id}`,
      mode: "raft",
      token: 0,
      ...(colocated && { colocated }),
    }),
  );
  const next = keyspaceId(Math.max(newest.next, ...found.map(({ id }) => id + 1)));
  const keyspaces = { ...newest, version: newest.version + 1, next, live: [...newest.live, ...found] };
  const metadata = { ...withIdentity(replayed, identity), keyspaces };
  const start = hasGap(old, kept) ? old.last : lastOf(kept);

  const membership = old.base?.membership ?? stored.membership;
  return {
    metadata,
    faults,
    kept: { start, entries: [] },
    meta: { ...stored, applied: start.index, membership, dump: dumpMetadata(metadata) },
    losses: [
      LOSS,
      ...found.map(({ name }) => `the name of a database is lost; its keys are in the database ${name}`),
    ],
  };
}

function replay({ dump }: GroupMeta, entries: readonly Entry[]): ClusterMetadata {
  const machine = new SystemMachine(() => {});
  if (dump !== null) machine.restore(dump);
  const reader = new EntryReader();
  for (const { kind, data } of entries) {
    if (kind !== "commands") continue;
    reader.open(data);
    machine.apply(reader, undefined);
  }
  return machine.metadata;
}

/** Adds the nodes, users and settings of the identity file. The leaders report later splits again. */
function withIdentity(metadata: ClusterMetadata, { node, metadata: saved }: Identity): ClusterMetadata {
  if (metadata.version >= saved.version) return metadata;
  const { initialVoters, redelivery: _, ...facts } = saved;
  const sets = initialVoters.filter((_, shard) => initialRangeOf(saved, shard).first === shard);
  // The bootstrap accepts only members, but some initial voters may have left.
  const nodes = Object.fromEntries(
    Object.entries(saved.nodes).map(([id, fact]) => [id, { ...fact, state: "member" } as const]),
  );
  const start = { featureLevel: saved.featureLevel, programs: {} };
  return {
    ...applied(metadata, { kind: "bootstrap", ...facts, nodes, start, sets, systemVoters: [node] }),
    ...facts,
  };
}
