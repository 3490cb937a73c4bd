/** The deadlines of hash fields in backups. */
import { expect, test } from "bun:test";
import { findBackup } from "../../src/backup/format/backups.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { TestStore } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { stateOfHashes, writeHashes } from "../support/field-deadlines.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import type { MemoryNodeOptions } from "../support/server/memory-node.ts";
import { run } from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";

const start = serverPerTest();
const HOUR_MS = 3_600_000;

async function startNode(options: MemoryNodeOptions = {}) {
  const { port } = await start({}, { shards: 2, groups: 2, ...options });
  const client = await RespClient.connect(port);
  const addresses = [`127.0.0.1:${port}`];
  return {
    port,
    addresses,
    client,
    async succeeds(...args: string[]): Promise<void> {
      const { code, errors } = await cli(addresses, ...args);
      expect(code, errors).toBe(0);
    },
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
}

test("a snapshot keeps the deadlines, and the restored fields expire without a read", async () => {
  using store = new TestStore();
  using source = await startNode();
  await writeHashes(source.client);
  await run(source.client, [
    ["HSET", "brief", "kept", "1"],
    ["HSETEX", "brief", "PX", `${HOUR_MS}`, "FIELDS", "1", "a", "1"],
  ]);
  await source.succeeds("backup", store.location);
  await source.succeeds("backup", store.location, "--verify");

  let aheadMs = 0;
  using copy = await startNode({
    groups: 1,
    clock: Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs }),
  });
  await copy.succeeds("restore", store.location);
  expect(await stateOfHashes(copy.client)).toEqual(await stateOfHashes(source.client));
  using subscriber = await RespClient.connect(copy.port);
  await subscriber.call("SUBSCRIBE", "__keyspace@0__:brief");
  aheadMs = 2 * HOUR_MS;
  expect(await subscriber.next()).toEndWith("\nhexpired");
  expect(await copy.client.call("HKEYS", "brief")).toBe("*1\r\n$4\r\nkept");

  const expected = await stateOfHashes(source.client);
  await run(source.client, [["HPERSIST", "large", "FIELDS", "1", "f1"]]);
  await source.succeeds("restore", store.location, "--prefix", "large", "--yes");
  expect(await stateOfHashes(source.client)).toEqual(expected);
});

test("a restore warns if the deadlines of fields are in a log time that was ahead", async () => {
  let aheadMs = 2 * HOUR_MS;
  using store = new TestStore();
  using source = await startNode({
    groups: 1,
    clock: Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs }),
  });
  await source.client.call("SET", "a", "1");
  aheadMs = 0;
  await source.client.call("HSETEX", "hash", "EX", "600", "FIELDS", "1", "a", "1");
  await source.succeeds("backup", store.location);
  using copy = await startNode({ groups: 1 });
  const { errors } = await cli(copy.addresses, "restore", store.location);
  expect(errors).toMatch(/was 7\d{3} s ahead of its clock, so hash fields may expire/);
});

test("an archive keeps the deadlines of each time", async () => {
  using store = new TestStore();
  using source = await startNode();
  let untilMs: number;
  let earlier: unknown;
  {
    await using _following = followBackup(source.addresses, store);
    await untilCurrent(store);
    await writeHashes(source.client);
    earlier = await stateOfHashes(source.client);
    await untilCurrent(store);
    untilMs = (await findBackup(store)).untilMs;
    await run(source.client, [
      ["HPERSIST", "large", "FIELDS", "1", "f1"],
      ["HEXPIRE", "table", "9000", "FIELDS", "1", "f0"],
    ]);
    await untilCurrent(store);
  }
  for (const [options, expected] of [
    [["--until", new Date(untilMs).toISOString()], earlier],
    [[], await stateOfHashes(source.client)],
  ] as const) {
    using copy = await startNode();
    await copy.succeeds("restore", store.location, ...options);
    expect<unknown>(await stateOfHashes(copy.client)).toEqual(expected);
  }
});
