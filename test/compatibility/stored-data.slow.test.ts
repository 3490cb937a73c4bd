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
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { NodeProcess } from "../support/node-process.ts";
import { IS_NIGHTLY } from "../support/rounds.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { runEngine } from "../support/stopped-node.ts";
import { testJob } from "../support/test-job.ts";
import { RELEASES } from "./earlier-release.ts";
import { ACROSS_CLUSTER, checkAcrossData } from "./released-accounts.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { checkCollectionData, TYPES_PORT } from "./released-collections.ts";
import { checkClusterData, engineEntries, LATER_MS, unpackReleased } from "./released-data.ts";
import { checkDocumentData, DOCUMENTS_PORT } from "./released-documents.ts";
import { checkLimitedData, LIMITS_PORT } from "./released-limits.ts";
import { checkSearchData, SEARCH_PORT } from "./released-search.ts";
import { checkStepData, STEPS_PORT } from "./released-steps.ts";
import { restoredNode } from "./restored-node.ts";

const COMMITS = RELEASES.map(({ commit }) => commit);

/** One item for each start of a cluster. Only the nightly run restarts the clusters of all releases. */
function startsOf(release: string, items: readonly [number, number]): readonly number[] {
  return IS_NIGHTLY || release === COMMITS.at(-1) ? items : items.slice(0, 1);
}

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

test("a backup of what 0.2.0 stored can be restored", async () => {
  using data = await unpackReleased("1c71804", "one/n1");
  using store = new TestStore();
  await using cleanup = new AsyncDisposableStack();
  const original = new NodeProcess("n1", freePorts(1)[0]!, ["--data", data.path]);
  cleanup.defer(async () => void (await original.kill()));
  await original.start();
  const client = cleanup.adopt(await connect(original.address), (each) => each.close());
  await eventually("the feature level allows a backup", () => takeBackup(client, store));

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

test.each(COMMITS)("a cluster of %s", async (release) => {
  using data = await unpackReleased(release, "three");
  await using cluster = new ReleasedCluster(data.path);
  for (const start of startsOf(release, [0, 1])) {
    await cluster.start();
    const client = await cluster.connect();
    await checkClusterData(client);
    expect(await client.increment("starts")).toBe(BigInt(start + 1));
    await cluster.stop();
  }
});

test.each(COMMITS.slice(1))(
  "a killed cluster of %s with leaderless keyspaces, databases and a user",
  async (release) => {
    using data = await unpackReleased(release, "killed");
    await using cluster = new ReleasedCluster(data.path, {
      basePort: 17431,
      hasSecret: true,
    });
    for (const hits of startsOf(release, [42, 43])) {
      await cluster.start();
      const client = await cluster.connect();
      const bytes = Array.from({ length: 256 }, (_, byte) => byte);
      expect(await client.getMany(bytes.map((byte) => Uint8Array.of(byte, 1)))).toEqual(
        bytes.map((byte) => Uint8Array.of(byte, 0, byte)),
      );
      expect(await (await client.keyspace("lww")).getMany(bytes.map((n) => `q:${n}`))).toEqual(
        bytes.map((n) => (n === 7 ? undefined : utf8(`v${n}`))),
      );
      const { values } = await (await client.keyspace("siblings")).getSiblings("cart");
      expect(values.map(fromUtf8).sort()).toEqual(["apple", "pear"]);
      const counter = await client.keyspace("counter");
      expect(await counter.getText("hits")).toBe(String(hits));
      await counter.increment("hits");

      using redis = await RespClient.connect(cluster.portOf(0));
      for (const [command, reply] of Object.entries({
        "SELECT 1": "+OK",
        "MGET a b": "*2\r\n$2\r\nxy\r\n$3\r\nlua",
        "PEXPIRETIME b": `:${LATER_MS}`,
        "SELECT 2": "+OK",
        DBSIZE: ":0",
        "AUTH shop wrong": "-WRONGPASS",
        "AUTH shop example": "+OK",
        "GET shop:1": "$-1",
        "GET a": "-NOPERM",
      })) {
        expect(await redis.call(...command.split(" ")), command).toStartWith(reply);
      }
      await cluster.stop();
    }
  },
);

test.each(COMMITS.slice(2))(
  "a killed cluster of %s with collections, a function and two groups",
  async (release) => {
    using data = await unpackReleased(release, "types");
    await using cluster = new ReleasedCluster(data.path, { basePort: TYPES_PORT });
    for (const start of startsOf(release, [1, 2])) {
      await cluster.start();
      const client = await cluster.connect();
      await checkCollectionData(client);
      expect((await client.topology()).groups).toHaveLength(2);
      expect(await client.command<number>(["RPUSH", "starts", start])).toBe(start);
      await cluster.stop();
    }
  },
);

test.each(COMMITS.slice(3))(
  "a cluster of %s with four groups and four replicas, killed during transfers across groups",
  async (release) => {
    using data = await unpackReleased(release, "across");
    await using cluster = new ReleasedCluster(data.path, ACROSS_CLUSTER);
    for (const start of startsOf(release, [1, 2])) {
      await cluster.start();
      const client = await cluster.connect();
      await checkAcrossData(client);
      expect((await client.topology()).groups).toHaveLength(4);
      expect(await client.command<number>(["RPUSH", "starts", start])).toBe(start);
      await cluster.stop();
    }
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

test.each(COMMITS.slice(4))(
  "a cluster of %s that was killed while it evicted keeps its limits and their counters",
  async (release) => {
    using data = await unpackReleased(release, "limits");
    await using cluster = new ReleasedCluster(data.path, { basePort: LIMITS_PORT });
    for (const _ of startsOf(release, [1, 2])) {
      await cluster.start();
      const client = await cluster.connect();
      await checkLimitedData(client);
      expect((await client.status()).splitting?.autoSplit).toBe(false);
      await cluster.stop();
    }
  },
);

test.each(COMMITS.slice(4))("a backup of %s with size limits can be restored", async (release) => {
  using data = await unpackReleased(release, "backup-limits");
  await using copy = await restoredNode(new DirectoryStore(data.path));
  await checkLimitedData(copy.client);
});

test.each(COMMITS.slice(5))(
  "a killed cluster of %s with documents and filters returns the element of its open receipt",
  async (release) => {
    using data = await unpackReleased(release, "documents");
    await using cluster = new ReleasedCluster(data.path, { basePort: DOCUMENTS_PORT });
    for (const _ of startsOf(release, [1, 2])) {
      await cluster.start();
      await checkDocumentData(await cluster.connect());
      await cluster.stop();
    }
  },
);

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
    // An export does not record the option `redeliver`.
    await checkDocumentData(await cluster.connect(), { redelivers: false });
  });
});

test.each(COMMITS.slice(6))(
  "a killed cluster of %s keeps a large step, an edited bitmap and the writes of scripts that publish",
  async (release) => {
    using data = await unpackReleased(release, "steps");
    await using cluster = new ReleasedCluster(data.path, { basePort: STEPS_PORT });
    for (const _ of startsOf(release, [1, 2])) {
      await cluster.start();
      await checkStepData(await cluster.connect());
      await cluster.stop();
    }
  },
  90_000,
);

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
  "a killed cluster of %s keeps a large value and its search indexes",
  async (release) => {
    using data = await unpackReleased(release, "search");
    await using cluster = new ReleasedCluster(data.path, { basePort: SEARCH_PORT });
    for (const _ of startsOf(release, [1, 2])) {
      await cluster.start();
      await checkSearchData(await cluster.connect());
      await cluster.stop();
    }
  },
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
