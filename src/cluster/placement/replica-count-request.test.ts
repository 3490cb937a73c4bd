import { expect, test } from "bun:test";
import type { QuorumLevel } from "../../../protocol/messages.ts";
import { oneGroup, withoutAutoSplit } from "../../../test/support/group-metadata.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type ClusterMetadata, currentSettings } from "../system/cluster-metadata.ts";
import { dumpMetadata, restoreMetadata, storedMetadataSchema } from "../system/system-encoding.ts";
import { applied } from "../system/system-machine.ts";
import { decideReplicaCount } from "./replica-count-request.ts";

const request = (replicas: number, dryRun: boolean) =>
  ({ kind: "setReplicas", replicas, dryRun, forwarded: false }) as const;
const withReplicas = (metadata: ClusterMetadata, replicas: number) =>
  applied(metadata, { kind: "setReplicas", replicas });
const withKeyspace = (metadata: ClusterMetadata, read: QuorumLevel, write: QuorumLevel) =>
  applied(metadata, {
    kind: "createKeyspace",
    name: "k",
    token: 1,
    quorum: { read, write, conflicts: "lww" },
  });

const THREE = oneGroup(3);
const FIVE = withReplicas(oneGroup(5), 5);
const WHOLE = withoutAutoSplit(FIVE);

function dryRun(metadata: ClusterMetadata, replicas: number): string {
  const response = decideReplicaCount({ metadata }, request(replicas, true));
  if (response.kind === "value") return fromUtf8(response.value!);
  return response.kind === "error" ? `refused: ${response.message}` : response.kind;
}

test.each<[string, ClusterMetadata, number, RegExp]>([
  ["more replicas than nodes", THREE, 5, /^$/],
  ["the same number", FIVE, 5, /^$/],
  ["fewer replicas than nodes", FIVE, 3, /^the cluster will split into 8 Raft groups.* is slower unless/],
  ["fewer replicas with auto-split off", WHOLE, 3, /^$/],
  ["fewer replicas in a fixed group", withReplicas(oneGroup(5, 1), 5), 3, /^$/],
  ["a single replica", WHOLE, 1, /^with 1 replica, .* a lost disk loses data\.$/],
  ["levels that stop overlapping", withKeyspace(THREE, 2, 2), 5, /^reads in the keyspace k may become stale/],
  ["levels that follow the number", withKeyspace(THREE, "one", "all"), 5, /^$/],
  ["levels that never overlapped", withKeyspace(THREE, "one", "one"), 5, /^$/],
  ["fewer replicas than a read needs", withKeyspace(WHOLE, 4, 2), 3, /^refused: each read .* needs 4/],
  ["fewer replicas than a write needs", withKeyspace(WHOLE, 2, 4), 3, /^refused: each write .* needs 4/],
  ["more replicas, but still too few for a write", withKeyspace(THREE, 2, 5), 4, /^$/],
  ["no replica", THREE, 0, /^refused: .* from 1 to 16/],
  ["too many replicas", THREE, 17, /^refused: .* from 1 to 16/],
])("a dry run for %s", (_, metadata, replicas, expected) => {
  expect(dryRun(metadata, replicas)).toMatch(expected);
});

test("a change fails if a keyspace that needs more replicas is created first", () => {
  const membership = { metadata: WHOLE };
  const proposal = decideReplicaCount(membership, request(3, false));
  if (proposal.kind !== "proposal") throw new Error(`expected a proposal, found ${proposal.kind}`);
  membership.metadata = applied(withKeyspace(WHOLE, 4, 4), proposal.command!);
  expect(proposal.answer()).toBeUndefined();
  expect(proposal.fault!()?.message).toContain("needs 4 replicas");
});

test("the number survives a snapshot, and the settings that nodes compare stay as they were", () => {
  const restored = restoreMetadata(storedMetadataSchema(dumpMetadata(FIVE), "metadata"));
  expect([currentSettings(restored).replicas, restored.settings.replicas]).toEqual([5, 3]);
});
