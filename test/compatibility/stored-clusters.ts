/** Every cluster in `released/`, and the checks that it has opened whole. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { LOWEST_LEVEL, THIS_LEVEL } from "../../protocol/feature-level.ts";
import { VERIFY_COMMAND } from "../../src/cli/commands/verify.ts";
import type { Client } from "../../src/client/client.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { testSeed } from "../support/seed.ts";
import { RELEASES } from "./earlier-release.ts";
import { ACROSS_CLUSTER, checkAcrossData } from "./released-accounts.ts";
import { type ClusterOptions, ReleasedCluster } from "./released-cluster.ts";
import { checkCollectionData, TYPES_PORT } from "./released-collections.ts";
import { COMPILED_PORT, checkCompiledData } from "./released-compiled.ts";
import { checkClusterData, unpackReleased } from "./released-data.ts";
import { checkDocumentData, DOCUMENTS_PORT } from "./released-documents.ts";
import { checkFilterData, FILTERS_PORT } from "./released-filters.ts";
import { checkKeyspaceData, KEYSPACES_CLUSTER } from "./released-keyspaces.ts";
import { checkLimitedData, LIMITS_PORT } from "./released-limits.ts";
import { checkSearchData, SEARCH_PORT } from "./released-search.ts";
import { checkStepData, STEPS_PORT } from "./released-steps.ts";
import { checkAnswers, TAILS_PORT } from "./released-tails.ts";

const SEED = testSeed("stored clusters");

/** One folder of an archive. `released/README.md` describes them. */
interface Item {
  readonly item: string;
  readonly options: ClusterOptions;
  /** `round` counts the earlier checks of this cluster. */
  readonly check: (client: Client, cluster: ReleasedCluster, round: number) => Promise<void>;
}

export interface StoredCluster extends Item {
  readonly name: string;
  readonly archive: string;
  readonly featureLevel: number;
  /** Whether neither the first nor the last release with this item has written it. */
  readonly isIntermediate: boolean;
}

/** A restarted node reports the cluster's first groups until it has replayed the system log. */
async function untilGroups(client: Client, count: number): Promise<void> {
  await eventually(`${count} groups`, async () => (await client.topology()).groups?.length === count);
}

/** Each release from the feature level `since` on has written these. */
const ITEMS: readonly (Item & { readonly since: number })[] = [
  { since: 1, item: "three", options: {}, check: checkClusterData },
  { since: 2, item: "killed", options: KEYSPACES_CLUSTER, check: checkKeyspaceData },
  {
    since: 3,
    item: "types",
    options: { basePort: TYPES_PORT },
    check: async (client) => {
      await checkCollectionData(client);
      await untilGroups(client, 2);
    },
  },
  {
    since: 4,
    item: "across",
    options: ACROSS_CLUSTER,
    check: async (client) => {
      await checkAcrossData(client);
      await untilGroups(client, 4);
    },
  },
  {
    since: 5,
    item: "limits",
    options: { basePort: LIMITS_PORT },
    check: async (client) => {
      await checkLimitedData(client);
      await eventually(
        "auto-split is off",
        async () => (await client.status()).splitting?.autoSplit === false,
      );
    },
  },
  {
    since: 6,
    item: "documents",
    options: { basePort: DOCUMENTS_PORT },
    check: (client) => checkDocumentData(client),
  },
  { since: 7, item: "steps", options: { basePort: STEPS_PORT }, check: checkStepData },
  { since: 8, item: "search", options: { basePort: SEARCH_PORT }, check: checkSearchData },
  { since: 9, item: "compiled", options: { basePort: COMPILED_PORT }, check: checkCompiledData },
];

const TAIL = { options: { basePort: TAILS_PORT }, check: checkAnswers } as const;

const UPGRADE_ITEMS: readonly (Item & { readonly featureLevel: number })[] = [
  { featureLevel: 1, item: "tail-0.1.0", ...TAIL },
  { featureLevel: 2, item: "tail-0.2.0", ...TAIL },
  { featureLevel: 2, item: "mixed", ...TAIL },
  { featureLevel: 4, item: "raised", ...TAIL },
  { featureLevel: 8, item: "filters", options: { basePort: FILTERS_PORT }, check: checkFilterData },
];

export const STORED_CLUSTERS: readonly StoredCluster[] = [
  ...ITEMS.flatMap(({ since, ...item }) =>
    RELEASES.slice(since - 1).map(({ version, commit, featureLevel }, at, all) => ({
      ...item,
      name: `${item.item} of ${version}`,
      archive: commit,
      featureLevel,
      isIntermediate: at > 0 && at < all.length - 1,
    })),
  ),
  ...UPGRADE_ITEMS.map((item) => ({ ...item, name: item.item, archive: "upgrades", isIntermediate: false })),
];

export function storedCluster(name: string): StoredCluster {
  return STORED_CLUSTERS.find((stored) => stored.name === name)!;
}

/** Copies the directories of the nodes, but starts none of them. */
export async function unpackCluster({ archive, item, options }: StoredCluster): Promise<ReleasedCluster> {
  return new ReleasedCluster(await unpackReleased(archive, item), options);
}

/** Checks the released data and the writes of the previous round, and writes to every shard. */
export async function checkAndWrite(
  stored: StoredCluster,
  cluster: ReleasedCluster,
  round: number,
): Promise<void> {
  const client = await cluster.connect();
  await stored.check(client, cluster, round);
  const keys = keyOfEachShard((await client.topology()).shards.length, "round:");
  expect(await Promise.all(keys.map((key) => client.increment(key)))).toEqual(
    keys.map(() => BigInt(round + 1)),
  );
  expect(await client.command<number>(["RPUSH", "round:list", round])).toBe(round + 1);
}

/** Lets the nodes verify their files and compare the replicas of every shard, as `flotilla verify` does. */
export async function expectEqualReplicas(cluster: ReleasedCluster): Promise<void> {
  const client = await cluster.connect();
  await cluster.untilCaughtUp();
  const reply = await VERIFY_COMMAND.plan(
    [],
    {},
  )({ client, warn: () => {}, ask: undefined, readInput: undefined });
  expect(reply.ok, reply.text({ tables: false, colors: false })).toBe(true);
}

export async function expectToOpen(stored: StoredCluster): Promise<void> {
  await using cluster = await unpackCluster(stored);
  await cluster.start();
  await checkAndWrite(stored, cluster, 0);
  await cluster.untilLevel(THIS_LEVEL.level);
  await expectEqualReplicas(cluster);
}

/** Whether the node has written a higher level than the released one to its directory. */
function hasStoredRise(cluster: ReleasedCluster, index: number, { featureLevel }: StoredCluster): boolean {
  const identity = readFileSync(join(cluster.directory, `n${index + 1}`, "identity.json"), "utf8");
  return Number(/"level": *(\d+)/.exec(identity)?.[1]) > featureLevel;
}

/**
 * Kills all nodes before, during and after the rise of the level. `SEED` selects the nodes that start first.
 */
export async function expectToSurviveKills(stored: StoredCluster): Promise<void> {
  await using cluster = await unpackCluster(stored);
  const { all } = cluster;
  const first = seededRandom(SEED + STORED_CLUSTERS.indexOf(stored)).below(all.length);
  const order = [...all.slice(first), ...all.slice(0, first)];
  const majority = Math.floor(all.length / 2) + 1;

  await cluster.start([first]);
  expect((await cluster.statusOf(first)).featureLevel).toBeLessThanOrEqual(stored.featureLevel);
  await cluster.kill();

  // The rise to today's level needs all nodes, but the rise to the lowest level only a majority.
  const rising = stored.featureLevel < LOWEST_LEVEL.level ? order.slice(0, majority) : order;
  await cluster.start(rising);
  await eventually(
    "a node stores the new level",
    () => rising.some((index) => hasStoredRise(cluster, index, stored)),
    { intervalMs: 1 },
  );
  await cluster.kill();

  await cluster.start(order.slice(-majority));
  await checkAndWrite(stored, cluster, 0);
  await cluster.start(order.slice(0, -majority));
  await cluster.untilLevel(THIS_LEVEL.level);
  await cluster.kill();

  await cluster.start();
  await checkAndWrite(stored, cluster, 1);
  await expectEqualReplicas(cluster);
}
