/** An element that a pop has taken, and that may not have reached its client, returns after a restore. */
import { expect, spyOn, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { DEFAULT_KEYSPACE, keyspaceId, shardId } from "../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { encodeMutation } from "../../protocol/log/mutations.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { receiptMutation } from "../../src/replica/state/open-receipts.ts";
import { WriteTransaction } from "../../src/replica/write/write-transaction.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { testJob } from "../support/test-job.ts";

/** Its receipt is stored in the engine instead of in memory. */
const LARGEST = "x".repeat(VALUE_BYTES_MAX);

async function startCluster(groups: number) {
  const { node, port } = (
    await startMemoryNodes(1, { shards: 2, groups, timings: { requestTimeoutMs: 60_000 } })
  )[0]!;
  const address = `127.0.0.1:${port}`;
  const client = await connect(address, { requestTimeoutMs: 60_000 });
  await client.setRedelivery("default", true);
  const untilSettled = () =>
    eventually("no receipt is open", () =>
      node.components!.host.replicas.every(({ machine }) => !machine?.data.receipts.count),
    );
  const run = async (...commands: (string | Word[])[]): Promise<void> => {
    using redis = await RespClient.connect(port);
    for (const command of commands)
      expect(
        await redis.call(...(typeof command === "string" ? command.split(" ") : command)),
      ).not.toStartWith("-");
  };
  const stop = async (): Promise<void> => {
    await client.close();
    await node.stop();
  };
  return { address, client, run, untilSettled, [Symbol.asyncDispose]: stop };
}

/** Keeps receipts open, as the death of the clients' node does. */
const withoutSettlements = () => spyOn(WriteTransaction.prototype, "settleReceipt").mockReturnValue(false);

async function elementsOf(client: Client, key: string): Promise<string> {
  const elements = await client.command<string[]>(["LRANGE", key, 0, -1]);
  return elements.map((element) => (element === LARGEST ? "largest" : element)).join(" ");
}

const restoreKeys = (store: TestStore, client: Client, prefix: string, untilMs?: number) =>
  restorePrefix(store, client, testJob(), {
    keyspace: DEFAULT_KEYSPACE,
    prefix: utf8(prefix),
    untilMs,
    confirm: () => true,
  });

test("the elements of a snapshot's receipts return in their order, also with --prefix", async () => {
  await using original = await startCluster(1);
  using store = new TestStore();
  await original.client.createKeyspace("3", { colocated: true, redeliver: true });
  await original.run(["RPUSH", "q:list", "a", "b", "c", "d", LARGEST, "e"], "RPUSH other x");
  await original.run("RPUSH q:emptied x y", "PEXPIREAT q:emptied 9000000000000", "ZADD q:set 1 a 2 b 3 c");
  {
    using _ = withoutSettlements();
    await original.run("BLPOP q:list 0", "BLPOP q:list 0", ...Array<string>(3).fill("BRPOP q:list 0"));
    await original.run("BLPOP q:emptied 0", "BLPOP q:emptied 0", "BLPOP other 0");
    await original.run("BZMPOP 0 1 q:set MIN COUNT 2", "ZADD q:set 9 a");
    await original.run("SELECT 3", "RPUSH q:list z", "BLPOP q:list 0");
    expect(await verifyBackup(await takeBackup(original.client, store))).toMatchObject({ keys: 2 });
  }

  await using whole = await startCluster(2);
  await using part = await startCluster(1);
  await restore(store, whole.client, testJob());
  await whole.untilSettled();
  expect(await restoreKeys(store, part.client, "q:")).toMatchObject({ written: 3 });
  for (const { client } of [whole, part]) {
    expect(await elementsOf(client, "q:list")).toBe("a b c d largest e");
    expect(await elementsOf(client, "q:emptied")).toBe("x y");
    expect(await client.command(["PEXPIRETIME", "q:emptied"])).toBe(9e12);
    expect(await client.command(["ZRANGE", "q:set", 0, -1])).toEqual(["b", "c", "a"]);
  }
  expect(await elementsOf(await whole.client.keyspace("3"), "q:list")).toBe("z");
});

test("an archive returns the elements that were neither delivered nor flushed at the restored time", async () => {
  await using original = await startCluster(2);
  using store = new TestStore();
  await using _following = followBackup([original.address], store);
  await untilCurrent(store);
  await original.run("RPUSH jobs delivered open waiting", "BLPOP jobs 0");
  await original.untilSettled();
  let beforeFlushMs: number;
  {
    using _ = withoutSettlements();
    await original.run("BLPOP none jobs 0");
    beforeFlushMs = Date.now();
    await untilCurrent(store);
    await eventually("the clock has advanced", () => Date.now() > beforeFlushMs);
    await original.run("FLUSHDB", ["RPUSH", "jobs", LARGEST], "BLPOP jobs 0");
    await untilCurrent(store);
  }

  for (const [untilMs, expected] of [
    [beforeFlushMs, "open waiting"],
    [undefined, "largest"],
  ] as const) {
    await using whole = await startCluster(1);
    await using part = await startCluster(1);
    await restore(store, whole.client, testJob(), { untilMs });
    await whole.untilSettled();
    await restoreKeys(store, part.client, "", untilMs);
    for (const { client } of [whole, part]) expect(await elementsOf(client, "jobs")).toBe(expected);
  }
});

test("a leader refuses restored receipts that its replicas could not apply", async () => {
  await using cluster = await startCluster(1);
  const target = new RestoreTarget(Client.runnerOf(cluster.client), testJob());
  const catalog = {
    shards: 2,
    isPinned: false,
    nextKeyspace: keyspaceId(1),
    keyspaces: [],
    users: [],
    libraries: [],
  };
  await target.begin(catalog, 0);
  for (const change of ["delivered", utf8("malformed")] as const) {
    const writer = new ByteWriter();
    encodeMutation(writer, receiptMutation(shardId(0), undefined, utf8("a:0"), change));
    await expect(target.write(shardId(0), "replay", 0, writer.copy())).rejects.toMatchObject({
      code: "BAD_REQUEST",
    });
  }
});
