/** Today's code opens everything that released versions stored, changes it, and opens it again. */
import { expect, test } from "bun:test";
import { restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { connect } from "../../src/client/client.ts";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { open, type Store } from "../../src/storage/open.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { freePorts } from "../support/free-port.ts";
import { NodeProcess } from "../support/node-process.ts";
import { runEngine } from "../support/stopped-node.ts";
import { testJob } from "../support/test-job.ts";
import { RELEASES } from "./earlier-release.ts";
import { checkAcrossData } from "./released-accounts.ts";
import { checkCollectionData } from "./released-collections.ts";
import { checkCompiledData } from "./released-compiled.ts";
import { checkClusterData, engineEntries, LATER_MS, unpackReleased } from "./released-data.ts";
import { checkDocumentData } from "./released-documents.ts";
import { checkFilterData } from "./released-filters.ts";
import { checkLimitedData } from "./released-limits.ts";
import { checkSearchData } from "./released-search.ts";
import { checkStepData } from "./released-steps.ts";
import { restoredNode } from "./restored-node.ts";
import { expectToOpen, STORED_CLUSTERS } from "./stored-clusters.ts";

const COMMITS = RELEASES.map(({ commit }) => commit);

function entriesOf(store: Store, now: number): [string, string][] {
  return [...store.scanSync({ now })].map(([key, value]) => [fromUtf8(key), fromUtf8(value)]);
}

test.each(COMMITS)("an embedded store of %s", async (release) => {
  using data = await unpackReleased(release, "engine");
  const directory = data.path;
  const expected = engineEntries();
  const store = await open(directory);
  expect(entriesOf(store, LATER_MS - 1)).toEqual(expected);
  expect(entriesOf(store, LATER_MS)).toEqual(expected.filter(([key]) => key !== "later"));
  await store.put(utf8("z"), utf8("new"));
  await store.deleteRange(utf8("e:2"), utf8("e:3"));
  await store.close();

  const changed = expected.filter(([key]) => !key.startsWith("e:2"));
  const again = await open(directory);
  expect(entriesOf(again, LATER_MS - 1)).toEqual([...changed, ["z", "new"]]);
  await again.compact();
  expect(entriesOf(again, LATER_MS - 1)).toEqual([...changed, ["z", "new"]]);
  await again.close();
});

test.each(COMMITS)("a single node of %s, at another port", async (release) => {
  using data = await unpackReleased(release, "one/n1");
  expect(await runEngine(bunFileSystem(), "verify", data.path)).toMatchObject({ code: 0 });
  const node = new NodeProcess("n1", freePorts(1)[0]!, ["--data", data.path]);
  for (const start of [0, 1]) {
    await node.start();
    const client = await connect({ addresses: [node.address] });
    await checkClusterData(client);
    expect(await client.increment("starts")).toBe(BigInt(start + 1));
    client.close();
    await node.kill("SIGTERM");
  }
});

// `every-cluster.slow.test.ts` opens the other clusters.
test.each(STORED_CLUSTERS.filter(({ isIntermediate }) => !isIntermediate))(
  "the cluster $name opens with equal replicas, and takes writes",
  expectToOpen,
);

test("a backup of what 0.2.0 stored can be restored", async () => {
  using data = await unpackReleased("1c71804", "one/n1");
  using store = new TestStore();
  await using cleanup = new AsyncDisposableStack();
  const original = new NodeProcess("n1", freePorts(1)[0]!, ["--data", data.path]);
  cleanup.defer(async () => void (await original.kill()));
  await original.start();
  const client = cleanup.adopt(await connect(original.address), (each) => each.close());
  await takeBackup(client, store);

  await using copy = await restoredNode(store);
  await checkClusterData(copy.client);
});

test.each(COMMITS.slice(2))(
  "a backup of %s with archived changes and a split can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup");
    await using copy = await restoredNode(new DirectoryStore(data.path));
    await checkCollectionData(copy.client);
  },
);

test.each(COMMITS.slice(2))(
  "the keys of that backup of %s can be put back into a cluster in use",
  async (release) => {
    using data = await unpackReleased(release, "backup");
    const store = new DirectoryStore(data.path);
    await using copy = await restoredNode(store);
    await copy.client.command(["FLUSHDB"]);
    const options = { keyspace: "default", prefix: utf8(""), untilMs: undefined, confirm: () => true };
    await restorePrefix(store, copy.client, testJob(), options);
    await checkCollectionData(copy.client);
  },
);

test.each(COMMITS.slice(3))(
  "a backup of %s with archived transfers across groups can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup-across");
    await using copy = await restoredNode(new DirectoryStore(data.path));
    await checkAcrossData(copy.client);
  },
);

test.each(COMMITS.slice(3))("an export of %s with deadlines of fields can be imported", async (release) => {
  using data = await unpackReleased(release, "export.jsonl");
  await withCluster({ nodes: 1 }, async (cluster) => {
    expect(await cli(cluster.addresses(), "import", data.path)).toMatchObject({
      code: 0,
    });
    await checkAcrossData(await cluster.connect());
  });
});

test.each(COMMITS.slice(4))("a backup of %s with size limits can be restored", async (release) => {
  using data = await unpackReleased(release, "backup-limits");
  await using copy = await restoredNode(new DirectoryStore(data.path));
  await checkLimitedData(copy.client);
});

test.each(COMMITS.slice(5))(
  "a backup of %s with documents, filters and redelivery can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup-documents");
    await using copy = await restoredNode(new DirectoryStore(data.path));
    await checkDocumentData(copy.client);
  },
);

test.each(COMMITS.slice(5))("an export of %s with documents and filters can be imported", async (release) => {
  using data = await unpackReleased(release, "export-documents.jsonl");
  await withCluster({ nodes: 1 }, async (cluster) => {
    expect(await cli(cluster.addresses(), "import", data.path)).toMatchObject({ code: 0 });
    await checkDocumentData(await cluster.connect());
  });
});

test.each(COMMITS.slice(6))(
  "a backup of %s with a large step can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup-steps");
    await using copy = await restoredNode(new DirectoryStore(data.path));
    await checkStepData(copy.client);
  },
  90_000,
);

test.each(COMMITS.slice(7))(
  "a backup of %s with a large value and search indexes can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup-search");
    await using copy = await restoredNode(new DirectoryStore(data.path), {
      stepMib: 65,
      server: { writeFrameBytesMax: 64 * 1024 * 1024 },
    });
    await checkSearchData(copy.client);
  },
);

test.each(COMMITS.slice(7))(
  "an export of %s with a large value and search indexes can be imported",
  async (release) => {
    using data = await unpackReleased(release, "export-search.jsonl");
    await withCluster({ nodes: 1 }, async (cluster) => {
      expect(await cli(cluster.addresses(), "import", data.path)).toMatchObject({ code: 0 });
      await checkSearchData(await cluster.connect());
    });
  },
);

test("a backup of 0.8.0 with indexes that have a FILTER or the path $name can be restored", async () => {
  using data = await unpackReleased("upgrades", "backup-filters");
  await using copy = await restoredNode(new DirectoryStore(data.path));
  await checkFilterData(copy.client);
});

test.each(COMMITS.slice(8))(
  "a backup of %s with the writes of a compiled script can be restored",
  async (release) => {
    using data = await unpackReleased(release, "backup-compiled");
    await using copy = await restoredNode(new DirectoryStore(data.path));
    await checkCompiledData(copy.client);
  },
);

test.each(COMMITS.slice(8))(
  "an export of %s with indexes of two languages can be imported",
  async (release) => {
    using data = await unpackReleased(release, "export-compiled.jsonl");
    await withCluster({ nodes: 1 }, async (cluster) => {
      expect(await cli(cluster.addresses(), "import", data.path)).toMatchObject({ code: 0 });
      await checkCompiledData(await cluster.connect());
    });
  },
);
