/**
 * Released clients must work with one group for all shards, and while it splits. Those before 0.3.0 know
 * nothing of groups.
 */
import { expect, test } from "bun:test";
import { join } from "node:path";
import type { KeyValue } from "../../protocol/messages.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { DEFAULT_SHARDS } from "../../src/settings/cluster-settings.ts";
import { rounds } from "../support/rounds.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { releasedSources } from "./earlier-release.ts";
import { runProgram } from "./run-program.ts";

/** Enough for several pages of each shard. */
const KEYS = Array.from({ length: 4000 }, (_, n) => `key:${String(n).padStart(4, "0")}`);
const CONCURRENT_SCANS = 100;

const keysOf = (scan: AsyncIterable<KeyValue>): Promise<string[]> =>
  Array.fromAsync(scan, ({ key }) => fromUtf8(key));

test.each(await releasedSources())(
  "the clients of $version work across splits",
  async ({ root, featureLevel }) => {
    await using cleanup = new AsyncDisposableStack();
    const nodes = await startMemoryNodes(3, { shards: DEFAULT_SHARDS, groups: 1, timings: {} });
    for (const { node } of nodes) cleanup.defer(() => node.stop());
    const address = `127.0.0.1:${nodes[0]!.port}`;
    // The nodes share this thread, so they are silent together while one is busy. A released client would
    // resend its leaderless batches without end.
    const options = { addresses: [address], requestTimeoutMs: 30_000, quietMs: 30_000, silenceMs: 30_000 };
    const released: { connect: typeof connect } = await import(join(root, "src/client/client.ts"));
    const admin = cleanup.use(await connect(options));
    const store = cleanup.use(await released.connect(options));

    const runPrograms = async (prefix: string): Promise<void> => {
      expect(await runProgram(root, "client.ts", [address, prefix])).toEqual({ code: 0, errors: "" });
      // The command line of 0.1.0 needs packages that are no longer installed.
      if (featureLevel === 1) return;
      const status =
        await Bun.$`${process.execPath} ${join(root, "src/bin/cli.ts")} status --addr ${address}`.text();
      expect(status).toMatch(/n1.*n2.*n3/s);
    };
    await runPrograms("before-");

    const keyspaces: Client[] = [store];
    if (featureLevel > 1) {
      await store.createKeyspace("colocated", { colocated: true });
      await store.createKeyspace("leaderless", { mode: "quorum" });
      keyspaces.push(await store.keyspace("colocated"), await store.keyspace("leaderless"));
    }
    for (const keyspace of keyspaces) await keyspace.putMany(KEYS.map((key) => [key, "1"]));

    // One leader holds a snapshot of every shard for each of these scans.
    const short = Array.from({ length: CONCURRENT_SCANS }, () =>
      store.scan({ prefix: "key:", limit: 2, snapshot: true }),
    );
    await Promise.all(short.map((scan) => scan.next()));
    for (const scan of short) expect(await keysOf(scan)).toEqual([KEYS[1]!]);

    const scans = keyspaces.map((keyspace) => keyspace.scan({ prefix: "key:" }));
    const snapshot = store.scan({ prefix: "key:", snapshot: true });
    for (const scan of [...scans, snapshot]) await scan.next();

    let isDone = false;
    const count = async (keyspace: Client, key: string): Promise<void> => {
      for (let n = 1; !isDone; n++) {
        if (keyspace.keyspaceName === "leaderless") await keyspace.put(key, String(n));
        else expect(await keyspace.increment(key, 1n)).toBe(BigInt(n));
        expect(await keyspace.getText(key)).toBe(String(n));
      }
    };
    const writers = keyspaces.flatMap((keyspace) =>
      Array.from({ length: rounds(6, 16) }, (_, n) => count(keyspace, `counter:${n}`)),
    );
    try {
      for (const [i, at] of [32, 16, 48, 63].entries()) {
        await admin.splitGroup(at);
        await admin.transferLeader(`n${1 + (i % 3)}`, { shard: at });
      }
    } finally {
      isDone = true;
      await Promise.all(writers);
    }

    for (const scan of scans) expect(await keysOf(scan)).toEqual(KEYS.slice(1));
    await store.deleteMany(KEYS.slice(-100));
    expect(await keysOf(snapshot)).toEqual(KEYS.slice(1));
    await runPrograms("after-");

    if (featureLevel < 3) return;
    // The library knows the coordinator since 0.4.0. A Redis command is routed by its node.
    const entries = KEYS.slice(0, 50).map((key) => [key, "2"] as const);
    if (featureLevel >= 4) {
      await store.batch(entries, { atomic: true });
      expect(await store.getText(KEYS[0]!)).toBe("2");
      return;
    }
    const refusal = { code: "CROSS_SHARD", outcome: "notDone", message: expect.stringContaining("0.4.0") };
    await expect(store.batch(entries, { atomic: true })).rejects.toMatchObject(refusal);
    const putAll = store.transaction((tx) => {
      for (const [key, value] of entries) tx.put(key, value);
    });
    await expect(putAll).rejects.toMatchObject(refusal);
    expect(await store.getText(KEYS[0]!)).toBe("1");
    expect(await store.command(["MSETNX", ...entries.flat()])).toBe(0);
  },
);
