/**
 * A new cluster on a network of its own, into which a backup is restored while its nodes and the command
 * fail.
 */
import { type KeyspaceId, nodeId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { holdsReceipts } from "../../../protocol/log/receipt-keyspaces.ts";
import { restore } from "../../../src/backup/restore/restore.ts";
import type { Client } from "../../../src/client/cluster-client.ts";
import { decodeReceipt } from "../../../src/data/receipts.ts";
import { bytesOfName, nameOfBytes } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { Components } from "../../../src/node/components.ts";
import { memberAt } from "../../../src/settings/config.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { CommittedWrite } from "../checks/committed-writes.ts";
import { collectionIdOf, differenceOf, type ModelKey, StoreModel } from "../checks/store-model.ts";
import { checkStoredKeys } from "../checks/stored-keys.ts";
import { LibraryClient, type NetworkClientOptions } from "../clients/library-client.ts";
import { SimulatedJob } from "../clients/simulated-job.ts";
import { unbalancedAccounts } from "../clients/watched-writes.ts";
import type { FaultKind } from "../faults/fault-kinds.ts";
import { SimulatedFaults } from "../faults/faults.ts";
import { planFaults } from "../faults/plan.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

export interface RestoredClusterOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly shards: number;
  readonly hasFaults: boolean;
  readonly trace: (event: string) => void;
  readonly fail: (problem: string) => void;
}

const NODES = ["r1", "r2", "r3"];
const PORT = 7001;
const KINDS: readonly FaultKind[] = [
  "crash",
  "powerloss",
  "restart",
  "pause",
  "partition",
  "disconnect",
  "transfer",
];
const FAULTS_MS = 1500;
/** A restore of a few kilobytes is short, so its faults come this many times as often as usual. */
const DENSITY = 3;
const JOB_MS_MAX = 600;
const POLL_MS = 50;
const NEW_COLLECTION = "new collection";

export class RestoredCluster implements Disposable {
  readonly #options: RestoredClusterOptions;
  readonly #network: NetworkClientOptions;
  readonly #machines: readonly SimulatedMachine[];
  #faults: SimulatedFaults | undefined;

  constructor(options: RestoredClusterOptions) {
    const { clock, random, shards, trace, fail } = options;
    const network = new MemoryNetwork(clock, random);
    const members = NODES.map((name) => memberAt(nodeId(name), name, PORT));
    const groups = Math.min(shards, 1 << random.below(3));
    const sizes = {
      engine: { memtableBytes: 4096 << random.below(6) },
      logBytesMax: 4096 << random.below(8),
    };
    this.#options = options;
    this.#network = { network, random, host: "restore", nodes: NODES, port: PORT, fail };
    this.#machines = members.map(
      (member) =>
        new SimulatedMachine({
          network,
          member,
          members,
          joins: false,
          shards,
          groups,
          sizes,
          random,
          trace,
        }),
    );
    for (const machine of this.#machines) machine.boot();
  }

  /** Runs the command until it succeeds, as an operator would. */
  async restore(files: Map<string, Uint8Array>, id: string, untilMs: number): Promise<void> {
    const { clock, random, trace } = this.#options;
    await this.#use(readAllGroups);
    const faults = this.#startFaults();
    for (let isRepeated = false; ; isRepeated = true) {
      const simulated = new SimulatedJob(this.#network, trace);
      if (!faults.isHealed && random.below(3) === 0)
        clock.timer(random.float() * JOB_MS_MAX, () => simulated.kill());
      const end = await simulated.run(files, (job, client, store) =>
        restore(store.child(id), client, job, { untilMs }),
      );
      // An earlier command may have finished without learning it.
      if (end === "done" || (isRepeated && end !== "killed" && end.message.includes("a restore needs a")))
        break;
      await this.#pause();
    }
    faults.heal([]);
  }

  /** Rejects unless the cluster has the result of exactly the writes `expected` in `keyspaces`. */
  async check(
    expected: readonly CommittedWrite[],
    keyspaces: readonly (KeyspaceId | undefined)[],
  ): Promise<void> {
    const original = new StoreModel();
    for (const { mutations, revision } of expected)
      for (const mutation of mutations) original.apply(mutation, revision);
    const restored = await this.#read();
    const nowMs = this.#options.clock.wallMs();
    // The restored cluster returns the elements of open receipts, which the model does not.
    const popped = original.keys
      .filter(({ keyspace }) => holdsReceipts(keyspace))
      .map(({ value }) => nameOfBytes(decodeReceipt(bytesOfName(value)).key));
    const counts = ({ key, keyspace, deadline }: ModelKey): boolean =>
      keyspaces.includes(keyspace) && !popped.includes(key) && (deadline === 0 || deadline > nowMs + POLL_MS);
    const [found, wanted] = [restored.contents(counts), original.contents(counts)];
    // The restored cluster removes expired fields, which the model does not.
    for (const name of original.hashesWithDueFields(nowMs + POLL_MS)) {
      found.delete(name);
      wanted.delete(name);
    }
    const problem = unbalancedAccounts(restored.keys) ?? differenceOf(found, wanted);
    if (problem !== undefined) throw new Error(`in the restored cluster, ${problem}`);

    await this.#use((client) => client.command(["HSET", NEW_COLLECTION, "field", "x".repeat(4096)]));
    const id = collectionIdOf((await this.#read()).keys.find(({ key }) => key === NEW_COLLECTION)!);
    // The id of a collection is the revision that created it.
    const used = Math.max(0, ...expected.map(({ revision }) => revision));
    if (id <= used)
      throw new Error(
        `the restored cluster gives a collection the id ${id}, but ids up to ${used} were used`,
      );
  }

  [Symbol.dispose](): void {
    this.#faults?.heal(this.#machines);
  }

  #startFaults(): SimulatedFaults {
    const { clock, random, shards, hasFaults, trace } = this.#options;
    const plan = planFaults(random, hasFaults ? KINDS : [], 0, DENSITY * FAULTS_MS);
    const faults = new SimulatedFaults({
      clock,
      random,
      network: this.#network.network,
      machines: this.#machines,
      founders: NODES.length,
      replicas: NODES.length,
      shards,
      plan: plan.map((fault) => ({ ...fault, atMs: fault.atMs / DENSITY })),
      normal: { syncMs: 8, latencyMs: 4 },
      trace,
    });
    clock.timer(FAULTS_MS, () => {
      if (!faults.isHealed) faults.heal([]);
    });
    this.#faults = faults;
    return faults;
  }

  /** The current keys, from the replicas that have applied the most. */
  async #read(): Promise<StoreModel> {
    await this.#use(readAllGroups);
    while (this.#machines.some(({ components }) => components === undefined)) await this.#pause();
    const model = new StoreModel();
    for (let shard = shardId(0); shard < this.#options.shards; shard++) {
      const components = this.#newestReplicaOf(shard);
      const problem = checkStoredKeys(components, shard)?.problem;
      if (problem !== undefined) throw new Error(`in shard ${shard} of the restored cluster, ${problem}`);
      model.load(components, shard);
    }
    return model;
  }

  #newestReplicaOf(shard: ShardId): Components {
    const applied = (machine: SimulatedMachine): number => machine.describe(shard, 0)?.appliedIndex ?? 0;
    return this.#machines.toSorted((a, b) => applied(b) - applied(a))[0]!.components!;
  }

  /** Repeats `work` until it succeeds. */
  async #use(work: (client: Client) => Promise<unknown>): Promise<void> {
    const library = new LibraryClient({ ...this.#network, host: "reader" });
    do await this.#pause();
    while ((await library.use(async (client) => void (await work(client)))).outcome !== "done");
    library.close();
  }

  async #pause(): Promise<void> {
    await new Promise<void>((resolve) => this.#options.clock.timer(POLL_MS, resolve));
    const [failure] = this.#machines.flatMap(({ failures }) => failures);
    if (failure !== undefined) throw new Error(failure);
  }
}

/** The start of a watch is a linearizable read of every group. */
async function readAllGroups(client: Client): Promise<void> {
  using watcher = client.watch();
  await watcher.ready;
}
