/** Released clients and programs, against a node that holds data above their limits. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { findBackup } from "../../src/backup/format/backups.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import type { connect } from "../../src/client/client.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { startNode } from "../support/module-keys.ts";
import { RELEASES, releasedSources } from "./earlier-release.ts";

const LARGE = Buffer.alloc(24 * 1024 * 1024, "v");
const ORDINARY = LARGE.subarray(0, VALUE_BYTES_MAX);
/** The first and the last release with watches and backups whose frames are limited to 16 MiB. */
const RELEASED = await releasedSources(
  RELEASES.filter(({ featureLevel }) => featureLevel === 3 || featureLevel === 7),
);

async function largeNode() {
  const node = await startNode({ stepMib: 65, server: { writeFrameBytesMax: 64 * 1024 * 1024 } });
  await eventually("the cluster has level 8", () => node.client.put("large", LARGE).then(() => true));
  return node;
}

describe.each(RELEASED)("version $version", ({ root }) => {
  const start = (address: string, { location }: TestStore, ...args: string[]) =>
    new CommandProcess(
      [process.execPath, join(root, "src/bin/cli.ts"), "--addr", address, ...args],
      location,
    );

  test("gets an error that names the key, and its connection and its watch go on", async () => {
    await using node = await largeNode();
    const library: { connect: typeof connect } = await import(join(root, "src/client/client.ts"));
    using client = await library.connect({ addresses: [node.address], requestTimeoutMs: 30_000 });
    const refused = { code: "TOO_LARGE", message: expect.stringMatching(/"large" .* use version 0.8.0/) };
    await expect(client.get("large")).rejects.toMatchObject(refused);
    await expect(Array.fromAsync(client.scan())).rejects.toMatchObject(refused);

    using watcher = client.watch({ key: "large" });
    await watcher.ready;
    await node.client.put("large", LARGE);
    await client.put("large", ORDINARY);
    const seen: unknown[] = [];
    for await (const { kind, value } of watcher) if (seen.push([kind, value?.length]) === 2) break;
    expect(seen).toEqual([
      ["update", undefined],
      ["put", VALUE_BYTES_MAX],
    ]);
  });

  test("cannot save a large value, and refuses a backup that has one", async () => {
    using store = new TestStore();
    await using node = await largeNode();
    const backup = start(node.address, store, "backup", store.location);
    expect([await backup.exitCode(), backup.err]).toEqual([1, expect.stringContaining("use version 0.8.0")]);
    await takeBackup(node.client, store);
    const verify = start(node.address, store, "backup", "--verify", store.location);
    expect([await verify.exitCode(), verify.err]).toEqual([1, expect.stringContaining("has format 4")]);
  });

  test("archives the largest step of 0.7.0, and stops with an intact archive at a larger one", async () => {
    using store = new TestStore();
    await using node = await largeNode();
    await node.client.delete("large");
    const following = start(node.address, store, "backup", store.location, "--follow");
    try {
      await untilCurrent(store);
      const twice = "redis.call('set', KEYS[1], ARGV[1]) redis.call('set', KEYS[2], ARGV[1])";
      await node.client.commandBytes(["EVAL", twice, 2, "{k}a", "{k}b", ORDINARY]);
      await untilCurrent(store);
      await node.client.put("large", LARGE);
      expect([await following.exitCode(), following.err]).toEqual([
        1,
        expect.stringContaining("version 0.8.0"),
      ]);
    } finally {
      await following.kill();
    }
    expect((await verifyBackup(await findBackup(store))).valueBytes).toBe(VALUE_BYTES_MAX);
  });
});
