/**
 * A cluster of version 0.3.0 with collections and several Raft groups is upgraded while its collections
 * change and its groups split.
 */
import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import { type Client, FlotillaError } from "../../src/client/client.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { pace } from "../support/pace.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { checkCollectionData, TYPES_PORT } from "./released-collections.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";
import { restoredNode } from "./restored-node.ts";

/** Keeps the clients from using all processor time while a node restarts. */
const PAUSE_MS = 50;
/** Their shards are spread over the groups. */
const LISTS = Array.from({ length: 8 }, (_, n) => `queue:${n}`);
const SETS = LISTS.map((key) => `${key}:workers`);

/**
 * Appends rising numbers to a list. A Redis command whose node stops has an unknown outcome, and is not
 * repeated.
 */
class Appender {
  readonly acknowledged: number[] = [];
  readonly #unknown = new Set<number>();
  readonly #client: Client;
  readonly #key: string;

  constructor(client: Client, key: string) {
    this.#client = client;
    this.#key = key;
  }

  async run(signal: AbortSignal): Promise<void> {
    for (let n = 0; !signal.aborted; n++) {
      try {
        await this.#client.command(["RPUSH", this.#key, n]);
        this.acknowledged.push(n);
      } catch (error) {
        if (!(error instanceof FlotillaError) || error.outcome !== "unknown") throw error;
        this.#unknown.add(n);
      }
      await pace(PAUSE_MS);
    }
  }

  /**
   * The list has each acknowledged number once and in order, and each number with an unknown outcome at most
   * once.
   */
  async check(): Promise<void> {
    const found = (await this.#client.command<string[]>(["LRANGE", this.#key, 0, -1])).map(Number);
    expect(found.filter((n) => !this.#unknown.has(n))).toEqual(this.acknowledged);
    expect(new Set(found).size).toBe(found.length);
  }
}

test.each(await releasedNodes([RELEASES[2]]))(
  "$version: old and new nodes lead in turn, split groups and serve a backup",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "types");
    using backup = new TestStore();
    await using nodes = new ReleasedCluster(data.path, { basePort: TYPES_PORT });
    await nodes.start(main);
    const client = await nodes.connect();
    const groups = async (): Promise<readonly number[]> => (await client.topology()).groups!;
    const lead = async (node: string): Promise<void> => {
      for (const shard of await groups()) {
        await eventually(`${node} leads shard ${shard}`, () =>
          client.transferLeader(node, { shard }).then(() => true),
        );
      }
    };
    const appenders = LISTS.map((key) => new Appender(client, key));
    const stop = new AbortController();
    const running = Promise.all(appenders.map((appender) => appender.run(stop.signal)));
    const progress = (): Promise<unknown> => {
      const goals = appenders.map(({ acknowledged }) => acknowledged.length + 10);
      const areReached = () => appenders.every(({ acknowledged }, at) => acknowledged.length >= goals[at]!);
      return Promise.race([running, eventually("all lists grow", areReached)]);
    };
    const putAll = () =>
      client.batch(
        LISTS.map((key) => [`${key}:owner`, "n1"]),
        { atomic: true },
      );
    const expectRefusals = async (): Promise<void> => {
      await expect(putAll()).rejects.toMatchObject({ code: "CROSS_SHARD", outcome: "notDone" });
      await expect(client.command(["SUNION", ...SETS])).rejects.toThrow("CROSSSLOT");
    };
    try {
      await progress();
      await expectRefusals();
      await nodes.upgrade(0);
      // n1 is new and n2 is old. The followers of each include a node of the other version.
      for (const [leader, at] of [
        ["n1", 16],
        ["n2", 48],
      ] as const) {
        await lead(leader);
        await client.splitGroup(at);
        await progress();
        await checkCollectionData(client);
        await expectRefusals();
      }
      await takeBackup(client, backup);
      await nodes.upgrade(1);
      await nodes.crash(2);
      await progress();
      expect((await client.status()).featureLevel).toBe(3);
      await nodes.upgrade(2);
      await eventually(
        "the feature level rises",
        async () => (await client.status()).featureLevel === THIS_PROGRAM.featureLevel,
      );
      await eventually("atomic requests cross groups", () => putAll().then(() => true));
      expect(await client.command(["DEL", ...LISTS.map((key) => `${key}:owner`)])).toBe(LISTS.length);
      expect(await client.command<string[]>(["SUNION", ...SETS])).toEqual([]);
      await progress();
    } finally {
      stop.abort();
      await running;
    }
    expect(await groups()).toEqual([0, 16, 32, 48]);
    for (const appender of appenders) await appender.check();
    await checkCollectionData(client);
    await using copy = await restoredNode(backup);
    await checkCollectionData(copy.client);
  },
);
