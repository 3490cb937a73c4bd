/** Backups and restores of real processes that fail meanwhile. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findBackup, formatTime } from "../../src/backup/format/backups.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { pace } from "../support/pace.ts";
import { interrupt, restoreJobThat } from "../support/restore-job.ts";
import { testSeed } from "../support/seed.ts";

const SHARDS = 8;
const BANKS = 16;
const ACCOUNTS = 4;
const BALANCE = 1000;
/** The longest pause of a bank between two transfers. */
const PAUSE_MS_MAX = 200;
/** 60% of it exceed the 4 MiB that a restore sends before it waits for a reply. */
const FILLER = { count: 4200, value: "filler".repeat(300) };
const ALL = ["on", "allkeys", "allchannels", "+@all"];
/** Each transfer also extends a list, so that the archive edits pages. */
const TRANSFER = `
redis.call('decrby', KEYS[1], ARGV[1])
redis.call('incrby', KEYS[2], ARGV[1])
redis.call('rpush', KEYS[3], KEYS[1] .. ' ' .. KEYS[2] .. ' ' .. ARGV[1])`;
const random = seededRandom(testSeed("point-in-time"));

const accountsOf = (bank: number): string[] => Array.from({ length: ACCOUNTS }, (_, n) => `{${bank}}:${n}`);
const journalOf = (bank: number): string => `{${bank}}:journal`;
const banks = [...Array(BANKS).keys()];

async function addFiller(client: Client): Promise<void> {
  await client.putMany(Array.from({ length: FILLER.count }, (_, n) => [`filler:${n}`, FILLER.value]));
}

async function expectFiller(client: Client): Promise<void> {
  const entries = await Array.fromAsync(client.scan({ prefix: "filler:" }));
  expect(entries.filter(({ value }) => fromUtf8(value) === FILLER.value).length).toBe(FILLER.count);
}

/**
 * Checks that each bank's balances follow from its journal, which keeps their sum. Returns the number of
 * transfers.
 */
async function audit(client: Client): Promise<number> {
  let transfers = 0;
  for (const bank of banks) {
    const accounts = accountsOf(bank);
    const expected = new Map(accounts.map((account) => [account, BALANCE]));
    for (const line of (await client.command(["LRANGE", journalOf(bank), 0, -1])) as string[]) {
      const [from, to, amount] = line.split(" ") as [string, string, string];
      expected.set(from, expected.get(from)! - Number(amount));
      expected.set(to, expected.get(to)! + Number(amount));
      transfers++;
    }
    const balances = await Promise.all(
      accounts.map(async (account) => Number(await client.getText(account))),
    );
    expect(balances).toEqual([...expected.values()]);
  }
  return transfers;
}

test("a backup during transfers, a failover and a split has the right sums at every time", async () => {
  using store = new TestStore();
  /** How many transfers were acknowledged before a time, and how many had begun after it. */
  const moments: { timeMs: number; least: number; most: number }[] = [];
  let [begun, acknowledged] = [0, 0];
  await withCluster({ shards: SHARDS, groups: 1 }, async (cluster) => {
    const client = await cluster.connect();
    await client.putMany(banks.flatMap(accountsOf).map((account) => [account, String(BALANCE)]));
    await addFiller(client);
    let isDone = false;
    const workers = banks.map(async (bank) => {
      while (!isDone) {
        const [from, to] = [0, 1].map(() => accountsOf(bank)[random.below(ACCOUNTS)]!);
        begun++;
        await client.command(["EVAL", TRANSFER, 3, from!, to!, journalOf(bank), random.below(100)]).then(
          () => acknowledged++,
          () => {},
        );
        await pace(random.below(PAUSE_MS_MAX));
      }
    });
    const afterTransfers = (): Promise<unknown> => {
      const goal = acknowledged + 100;
      return eventually("transfers go on", () => acknowledged >= goal);
    };
    const noteMoment = async (): Promise<void> => {
      await afterTransfers();
      const moment = { least: acknowledged, timeMs: Date.now() + 1 };
      await eventually("the moment has passed", () => Date.now() > moment.timeMs + 1, { intervalMs: 1 });
      moments.push({ ...moment, most: begun });
    };
    await using _following = followBackup(cluster.addresses(), store);
    try {
      await untilCurrent(store);
      await noteMoment();
      const leader = await cluster.busiestLeader();
      await leader.kill("SIGKILL");
      await noteMoment();
      await leader.start();
      await cluster.untilCaughtUp(leader);
      await eventually(
        "the group splits",
        () =>
          client.splitGroup(4).then(
            () => true,
            () => false,
          ),
        { intervalMs: 100 },
      );
      await noteMoment();
      await afterTransfers();
    } finally {
      isDone = true;
      await Promise.all(workers);
    }
    await untilCurrent(store);
    const total = await audit(client);
    moments.push({ timeMs: Date.now(), least: total, most: total });
    await untilCurrent(store);
  });

  moments.unshift({ timeMs: (await findBackup(store)).fromMs, least: 0, most: moments[0]!.most });
  for (const [n, { timeMs, least, most }] of moments.entries()) {
    await withCluster({ nodes: 1, shards: SHARDS, groups: 2 ** (n % 4) }, async (cluster) => {
      const ran = await cli(cluster.addresses(), "restore", store.location, "--until", formatTime(timeMs));
      expect(ran).toMatchObject({ code: 0, output: expect.stringContaining(formatTime(timeMs)) });
      const client = await cluster.connect();
      expect(await audit(client)).toBeWithin(least, most + 1);
      await expectFiller(client);
    });
  }
});

test("a restore survives a node's death, stays interrupted across a restart, and adds the users", async () => {
  using store = new TestStore();
  using secrets = new TestStore();
  const secretFile = join(secrets.location, "secret");
  writeFileSync(secretFile, `${"5eed".repeat(16)}\n`, { mode: 0o600 });
  const flags = ["--cluster-secret-file", secretFile];
  await withCluster({ nodes: 1, shards: SHARDS, flags }, async (cluster) => {
    const client = await cluster.connect();
    await addFiller(client);
    await client.setUser("admin", [...ALL, ">old"]);
    await client.setUser("reader", ["on", ">secret", "~filler:*", "+get"]);
    await client.setUser("default", ["off"]);
    await takeBackup(await cluster.connect({ user: "admin", password: "old" }), store);
  });

  await withCluster({ nodes: 2, shards: SHARDS }, async (cluster) => {
    const refused = await cli(cluster.addresses(), "restore", store.location);
    expect(refused).toMatchObject({ code: 1, errors: expect.stringContaining("--skip-users") });
    expect(await cli(cluster.addresses(), "restore", store.location, "--skip-users")).toMatchObject({
      code: 0,
    });
    await expectFiller(await cluster.connect());
  });

  await withCluster({ shards: SHARDS, groups: 1, flags, http: true }, async (cluster) => {
    const client = await cluster.connect();
    await client.setUser("admin", [...ALL, ">new"]);
    await expect(restore(store, client, restoreJobThat(interrupt))).rejects.toThrow("interrupted");
    await restartAll(cluster);
    await expect(client.get("filler:1")).rejects.toMatchObject({ code: "RESTORING" });
    const http = `http://127.0.0.1:${cluster.node("n1").httpPort}`;
    await eventually("n1 has caught up", async () =>
      (await (await fetch(`${http}/readyz`)).text()).includes("a restore is running"),
    );

    const leader = await cluster.busiestLeader();
    let exit: Promise<unknown> | undefined;
    const failing = restoreJobThat(() => {
      exit = leader.kill("SIGKILL");
    });
    await restore(store, client, failing);
    expect(await exit).toMatchObject({ signal: "SIGKILL" });
    await expectFiller(await cluster.connect({ user: "admin", password: "new" }));
    const reader = await cluster.connect({ user: "reader", password: "secret" });
    expect(await reader.getText("filler:1")).toBe(FILLER.value);
    await expect(reader.put("filler:1", "x")).rejects.toMatchObject({ code: "DENIED" });
    expect((await cli(cluster.addresses(), "get", "filler:1")).errors).toContain("authenticate");
    const logs = cluster.nodes
      .map(({ dataDirectory }) => join(dataDirectory, "audit.log"))
      .filter((path) => existsSync(path));
    const log = logs.map((path) => readFileSync(path, "utf8")).join("");
    expect(log).toContain('"details":{"action":"finish","users":3}');
  });
});

async function restartAll(cluster: TestCluster): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.untilServing();
}
