/**
 * A cluster of version 0.4.0 or later with four Raft groups is upgraded while clients of both versions run
 * transactions across groups. Old and new nodes take turns as the coordinator, with participants of the other
 * version, and each finishes what the other has left.
 */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import type { Client } from "../../src/client/cluster-client.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../support/eventually.ts";
import { pace } from "../support/pace.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { RELEASES } from "./earlier-release.ts";
import { ACCOUNTS, ACROSS_CLUSTER, checkAcrossData, checkedBalances } from "./released-accounts.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

/** How many steps each worker takes between two changes of the cluster. */
const STEPS = rounds(3, 10);
/** Keeps the workers from using all processor time while a node restarts. */
const PAUSE_MS_MAX = 200;
const random = seededRandom(testSeed("coordinator upgrade"));

/** Moves one unit between two accounts, and appends their names to the key `journal`, in one atomic step. */
type Transfer = (client: Client, from: string, to: string, journal: string) => Promise<unknown>;

const script = (key: string): string =>
  `redis.call('decr', ${key}[1]); redis.call('incr', ${key}[2]); redis.call('append', ${key}[3], ${key}[1] .. ' ' .. ${key}[2] .. ',')`;

const TRANSFERS: Readonly<Record<string, Transfer>> = {
  declared: (client, ...keys) => client.command(["EVAL", script("KEYS"), 3, ...keys]),
  undeclared: (client, ...keys) => client.command(["EVAL", script("ARGV"), 0, ...keys]),
  library: (client, from, to, journal) =>
    client.transaction(async (tx) => {
      const [debited, credited, entries = ""] = await Promise.all(
        [from, to, journal].map((key) => tx.getText(key)),
      );
      tx.put(from, String(Number(debited) - 1));
      tx.put(to, String(Number(credited) + 1));
      tx.put(journal, `${entries}${from} ${to},`);
    }),
};

/** Repeats one kind of step, and counts the outcomes. */
class Worker {
  acknowledged = 0;
  unknown = 0;
  /** The worker does not pause until this many steps are acknowledged. */
  goal = 0;
  readonly #step: () => Promise<unknown>;

  constructor(step: () => Promise<unknown>) {
    this.#step = step;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#step();
        this.acknowledged++;
      } catch (error) {
        // A Redis command whose node stops has an unknown outcome. Each library has its own error class.
        if ((error as { outcome?: string }).outcome !== "unknown") throw error;
        this.unknown++;
      }
      if (this.acknowledged >= this.goal) await pace(random.below(PAUSE_MS_MAX));
    }
  }
}

function transferring(client: Client, transfer: Transfer, journal: string): Worker {
  return new Worker(() => {
    const from = random.below(ACCOUNTS.length);
    const to = (from + 1 + random.below(ACCOUNTS.length - 1)) % ACCOUNTS.length;
    return transfer(client, ACCOUNTS[from]!, ACCOUNTS[to]!, journal);
  });
}

/**
 * Overwrites keys of all groups without reading them, and checks that it finds none of its earlier values.
 */
function overwriting(client: Client, prefix: string): Worker {
  const keys = ACCOUNTS.slice(0, 20).map((account) => `${prefix}:${account}`);
  let round = 0;
  return new Worker(async () => {
    const value = String(++round);
    await client.batch(
      keys.map((key) => [key, value]),
      { atomic: true },
    );
    expect(await client.command<string[]>(["MGET", ...keys])).toEqual(keys.map(() => value));
  });
}

test.each(await releasedNodes(RELEASES.slice(3)))(
  "$version: transactions across groups stay atomic with the coordinator on old and on new nodes",
  async ({ commit, main, root, featureLevel }) => {
    using data = await unpackReleased(commit, "across");
    await using nodes = new ReleasedCluster(data.path, ACROSS_CLUSTER);
    await nodes.start(main);
    const released: { Client: typeof Client } = await import(join(root, "src/client/cluster-client.ts"));
    const client = await nodes.connect();
    const expected = await checkedBalances(client);

    const journals = new Map<string, Worker>();
    const workers: Worker[] = [];
    for (const [age, each] of Object.entries({ old: await nodes.connect(released.Client), new: client })) {
      for (const [kind, transfer] of Object.entries(TRANSFERS)) {
        const journal = `journal:${age}:${kind}`;
        journals.set(journal, transferring(each, transfer, journal));
      }
      workers.push(overwriting(each, age), new Worker(() => checkedBalances(each)));
    }
    workers.push(...journals.values());
    const stop = new AbortController();
    const running = Promise.all(workers.map((worker) => worker.run(stop.signal)));
    const progress = (): Promise<unknown> => {
      for (const worker of workers) worker.goal = worker.acknowledged + STEPS;
      const areReached = () => workers.every(({ acknowledged, goal }) => acknowledged >= goal);
      return Promise.race([running, eventually("all workers advance", areReached)]);
    };
    /** The coordinator is the leader of the group of shard 0. */
    const lead = async (coordinator: string, participant: string): Promise<void> => {
      for (const shard of (await client.topology()).groups!) {
        const node = shard === 0 ? coordinator : participant;
        await eventually(`${node} leads shard ${shard}`, () =>
          client.transferLeader(node, { shard }).then(() => true),
        );
      }
      await progress();
    };
    /** No worker pauses before the crash, so that the coordinator leaves unfinished transactions. */
    const crash = async (index: number): Promise<void> => {
      const counts = workers.map(({ acknowledged }) => acknowledged);
      for (const worker of workers) worker.goal = Number.POSITIVE_INFINITY;
      const areBusy = () => workers.every(({ acknowledged }, at) => acknowledged > counts[at]!);
      await Promise.race([running, eventually("all workers are busy", areBusy)]);
      const restarted = nodes.crash(index);
      for (const worker of workers) worker.goal = 0;
      await restarted;
    };
    try {
      await progress();
      // The only new node coordinates and crashes, so that an old one takes over.
      await nodes.upgrade(0);
      await lead("n1", "n2");
      await crash(0);
      await lead("n2", "n1");
      // The only old node coordinates and crashes, so that a new one takes over.
      await nodes.upgrade(1);
      await nodes.upgrade(2);
      await lead("n4", "n3");
      await crash(3);
      await lead("n3", "n4");
      expect((await client.status()).featureLevel).toBe(featureLevel);
      await nodes.upgrade(3);
      await eventually(
        "the feature level rises",
        async () => (await client.status()).featureLevel === THIS_PROGRAM.featureLevel,
      );
      await progress();
    } finally {
      stop.abort();
      await running;
    }

    for (const [journal, { acknowledged, unknown }] of journals) {
      const entries = (await client.getText(journal))!.split(",").slice(0, -1);
      expect(entries.length, journal).toBeWithin(acknowledged, acknowledged + unknown + 1);
      for (const entry of entries) {
        const [from, to] = entry.split(" ").map((account) => ACCOUNTS.indexOf(account));
        expected[from!]!--;
        expected[to!]!++;
      }
    }
    expect(await checkedBalances(client)).toEqual(expected);
    await checkAcrossData(client);
  },
);
