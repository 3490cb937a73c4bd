/**
 * Backs the cluster up during the faults: continuously, or with one snapshot after the other. The command is
 * interrupted and killed now and then. In the end every archive is compared with the committed writes, and
 * some backups are restored (`restored-cluster.ts`).
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { type Backup, backupDirectories, openBackup } from "../../../src/backup/format/backups.ts";
import { archivedChanges } from "../../../src/backup/format/reader.ts";
import { ClusterSource } from "../../../src/backup/take/cluster-source.ts";
import { follow } from "../../../src/backup/take/follow.ts";
import { Target } from "../../../src/backup/take/target.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { CommittedWrite, CommittedWrites } from "../checks/committed-writes.ts";
import { differenceOf, StoreModel } from "../checks/store-model.ts";
import type { NetworkClientOptions } from "../clients/library-client.ts";
import { SimulatedJob } from "../clients/simulated-job.ts";
import { unbalancedAccounts, WATCHED_PREFIX } from "../clients/watched-writes.ts";
import { MemoryStore } from "../world/memory-store.ts";
import { RestoredCluster } from "./restored-cluster.ts";

export interface BackupsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: NetworkClientOptions;
  readonly writes: CommittedWrites;
  /** Whether the restored clusters have faults too. */
  readonly hasFaults: boolean;
  readonly trace: (event: string) => void;
}

type DatedWrite = Pick<CommittedWrite, "index" | "timeMs" | "revision" | "mutations">;

const RESTORES = 2;
const PAUSE_MS_MAX = 1000;
const JOB_MS_MAX = 6000;
const POLL_MS = 200;

export class SimulatedBackups {
  readonly counts = { backups: 0, archivedWrites: 0, restores: 0 };
  readonly #options: BackupsOptions;
  readonly #files = new Map<string, Uint8Array>();
  #job: SimulatedJob | undefined;
  #running: Promise<void> | undefined;
  #phase: "faults" | "healed" | "stopped" = "faults";

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  start(): void {
    this.#running = this.#repeat();
  }

  /** Resolves when a backup covers the present time, and the command has ended. */
  async finish(): Promise<void> {
    const nowMs = this.#options.clock.wallMs();
    this.#phase = "healed";
    while (!(await this.#backups()).some(({ untilMs }) => untilMs >= nowMs)) await this.#sleep(POLL_MS);
    this.#phase = "stopped";
    this.#job?.interrupt();
    await this.#running;
  }

  /** Rejects at a violation. `keyspaces`: those that are never dropped. */
  async check(keyspaces: readonly (KeyspaceId | undefined)[]): Promise<void> {
    const { clock, random, writes, hasFaults, trace, network } = this.#options;
    const backups = await this.#backups();
    this.counts.backups = backups.length;
    for (const backup of backups) {
      await this.#checkArchive(backup);
      await this.#checkSums(backup);
    }
    for (let attempt = 0; attempt < RESTORES; attempt++) {
      const backup = backups[random.below(backups.length)]!;
      const untilMs = this.#drawTime(backup);
      if (untilMs === undefined) continue;
      this.counts.restores++;
      const isArchived = (write: CommittedWrite) => backup.archive !== undefined && write.commitMs <= untilMs;
      const expected = writes.all.filter((write) => isInSnapshot(backup, write) || isArchived(write));
      trace(`${backup.manifest.id} is restored until ${untilMs}, with ${expected.length} writes`);
      const { shards, id } = backup.manifest;
      using cluster = new RestoredCluster({ clock, random, shards, hasFaults, trace, fail: network.fail });
      await cluster.restore(this.#files, id, untilMs);
      await cluster.check(expected, keyspaces);
    }
  }

  async #repeat(): Promise<void> {
    const { clock, random, network, trace } = this.#options;
    const isContinuous = random.below(4) > 0;
    const options = {
      intervalMs: 50 << random.below(4),
      snapshotEveryMs: 2000 << random.below(4),
      keep: random.below(4) === 0 ? 2 : undefined,
    };
    for (;;) {
      await this.#sleep(random.float() * PAUSE_MS_MAX);
      if (this.#phase === "stopped") return;
      const simulated = new SimulatedJob(network, trace);
      this.#job = simulated;
      clock.timer(random.float() * JOB_MS_MAX, () => {
        if (this.#phase === "faults") simulated[random.below(2) === 0 ? "kill" : "interrupt"]();
      });
      await simulated.run(this.#files, async (job, client, store) => {
        const source = await ClusterSource.open(job, Client.runnerOf(client));
        const target = await Target.open(job, store, source);
        await (isContinuous ? follow(job, source, target, options) : target.take());
      });
    }
  }

  /** The complete backups. */
  async #backups(): Promise<readonly Backup[]> {
    const directories = await backupDirectories(new MemoryStore(new Map(this.#files), async () => {}));
    return (await Promise.all(directories.map(openBackup))).filter((backup) => backup !== undefined);
  }

  /**
   * With exactly the committed writes and their times, every `--until` selects a prefix of each key's writes,
   * and divides no transaction.
   */
  async #checkArchive(backup: Backup): Promise<void> {
    if (backup.archive === undefined) return;
    const summaryOf = (writes: readonly DatedWrite[]): ReadonlyMap<string, string> => {
      const summary = new Map<string, string>();
      for (const { index, timeMs, revision, mutations } of writes) {
        if (timeMs > completeMsOf(backup)) continue;
        const name = `revision ${revision} of shard ${mutations[0]!.shard}`;
        summary.set(
          name,
          `${summary.get(name) ?? ""}entry ${index} at ${timeMs}, ${mutations.length} mutations`,
        );
      }
      return summary;
    };
    const later = this.#options.writes.all.filter((write) => !isInSnapshot(backup, write));
    const expected = summaryOf(later.map((write) => ({ ...write, timeMs: write.commitMs })));
    const difference = differenceOf(summaryOf(await archivedWrites(backup)), expected);
    if (difference !== undefined)
      throw new Error(`in the archive ${backup.manifest.id} until ${backup.untilMs}, ${difference}`);
    this.counts.archivedWrites += expected.size;
  }

  /** Transfers, also those across groups, keep their sum at every time that the backup covers. */
  async #checkSums(backup: Backup): Promise<void> {
    const { fromMs, untilMs, manifest } = backup;
    const model = new StoreModel();
    const apply = ({ mutations, revision }: Pick<DatedWrite, "mutations" | "revision">): void => {
      for (const mutation of mutations.filter(concernsWatchedKeys)) model.apply(mutation, revision);
    };
    const check = (timeMs: number): void => {
      const problem = unbalancedAccounts(model.keys);
      if (problem !== undefined) throw new Error(`in the backup ${manifest.id} at ${timeMs}, ${problem}`);
    };
    for (const write of this.#options.writes.all) if (isInSnapshot(backup, write)) apply(write);
    const archived = (await archivedWrites(backup)).filter(({ timeMs }) => timeMs <= untilMs);
    let reachedMs = fromMs;
    for (const write of archived.toSorted((a, b) => a.timeMs - b.timeMs)) {
      if (write.timeMs > reachedMs) check(reachedMs);
      reachedMs = Math.max(reachedMs, write.timeMs);
      apply(write);
    }
    check(reachedMs);
  }

  /** Mostly the time of a write. A restore leaves out a flush at exactly its time, so those are avoided. */
  #drawTime(backup: Backup): number | undefined {
    const { random, writes } = this.#options;
    const [fromMs, untilMs] = [backup.fromMs, completeMsOf(backup)];
    const flushes = writes.all.filter(({ mutations }) => mutations.some(({ kind }) => kind === "clear"));
    const times = [fromMs, untilMs, ...writes.all.map(({ commitMs }) => commitMs)].filter(
      (time) => time >= fromMs && time <= untilMs && !flushes.some(({ commitMs }) => commitMs === time),
    );
    return times.length === 0 ? undefined : times[random.below(times.length)]!;
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}

/**
 * The backup of a single group is complete as soon as its snapshot is. If the command is killed then, the
 * archive may end before the snapshot.
 */
function completeMsOf({ archive, manifest, untilMs }: Backup): number {
  return archive === undefined || manifest.groups.length > 1 ? untilMs : archive.untilMs;
}

async function archivedWrites(backup: Backup): Promise<readonly DatedWrite[]> {
  return (await Array.fromAsync(archivedChanges(backup)))
    .flat()
    .filter((change) => change.kind === "effects");
}

function concernsWatchedKeys(mutation: Mutation): boolean {
  return "key" in mutation ? nameOfBytes(mutation.key).startsWith(WATCHED_PREFIX) : mutation.kind === "clear";
}

function isInSnapshot({ manifest }: Backup, { mutations, index }: CommittedWrite): boolean {
  return index <= manifest.groups.find(({ shards }) => hasShard(shards, mutations[0]!.shard))!.index;
}
