import { decodeObject } from "../../../protocol/cbor-object.ts";
import { BACKUP_LEASE_MS, BACKUP_WINDOW } from "../../../protocol/client/backup-requests.ts";
import type { Moment, MomentGroup } from "../../../protocol/client/moment-requests.ts";
import { type KeyspaceId, logIndex, type NodeId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { node, record, text } from "../../../protocol/schema.ts";
import { BOOLEAN, ENTRIES, VALUE } from "../../client/answers.ts";
import type { RequestRunner } from "../../client/request-runner.ts";
import { feedSources } from "../../client/watch/feed-source.ts";
import { type Job, JobError } from "../../migration/job.ts";
import { askKeeper, isTransient, routeTo } from "../../migration/moment.ts";
import { retrying } from "../../migration/retries.ts";
import type { FeedSource } from "../../watch/feed-source.ts";
import type { RecordBlock } from "../format/blocks.ts";
import { type Catalog, catalogSchema, count } from "../format/catalog.ts";
import { type ArchivePosition, GROUP_HEAD_FIELDS, type GroupHead } from "../format/manifest.ts";
import { type ReadPart, readParts } from "./read-parts.ts";

export interface CatalogVersion {
  /** The version of the cluster metadata. */
  readonly version: number;
  readonly clusterId: string;
  /** The cluster and its epoch, as the change feed names them. */
  readonly history: string;
  readonly catalog: Catalog;
}

/** A snapshot that a node keeps until it is disposed of. */
export interface OpenSnapshot extends AsyncDisposable {
  readonly head: GroupHead;
  /** Fails if the node does. */
  parts(): AsyncGenerator<Uint8Array>;
}

/** A backup waits this long for a cluster that has no leader or is overloaded. */
const PATIENCE_MS = 60_000;

const versionSchema = record<CatalogVersion>({
  version: count,
  clusterId: text,
  history: text,
  catalog: catalogSchema,
});
const openedSchema = record<GroupHead & { readonly node: NodeId; readonly window: number }>({
  ...GROUP_HEAD_FIELDS,
  node,
  window: count,
});

/** The cluster that is being backed up. */
export class ClusterSource {
  readonly runner: RequestRunner;
  readonly clusterId: string;
  readonly #job: Job;

  private constructor(job: Job, runner: RequestRunner, clusterId: string) {
    this.#job = job;
    this.runner = runner;
    this.clusterId = clusterId;
    // A large value may need long to cross a slow link. After the lease, its snapshot would be gone.
    runner.overdueMsMax = BACKUP_LEASE_MS;
  }

  /** Fails at once if the user may not take a backup. */
  static async open(job: Job, runner: RequestRunner): Promise<ClusterSource> {
    return new ClusterSource(job, runner, (await readCatalog(runner, undefined))!.clusterId);
  }

  get shards(): number {
    return this.runner.shards;
  }

  async current(): Promise<CatalogVersion> {
    return (await this.#persist(() => this.changedCatalog(undefined)))!;
  }

  /** Reads the cluster's catalog. Resolves to `undefined` if the catalog still has the version `known`. */
  async changedCatalog(known: number | undefined): Promise<CatalogVersion | undefined> {
    const found = await readCatalog(this.runner, known);
    return found && this.#ofThisCluster(found);
  }

  catalogOf(moment: Moment): Catalog {
    return this.#ofThisCluster(versionSchema(moment.catalog, "catalog")).catalog;
  }

  #ofThisCluster(found: CatalogVersion): CatalogVersion {
    if (found.clusterId === this.clusterId) return found;
    throw new JobError(
      "OTHER_CLUSTER",
      `the address now leads to cluster ${found.clusterId}, not ${this.clusterId}`,
    );
  }

  /** For reading all changes. */
  feed(waitMs: number): FeedSource {
    return { ...feedSources(this.runner)(), waitMs };
  }

  /** Where the log of each group continues now. */
  async positions(): Promise<readonly ArchivePosition[]> {
    const positions: ArchivePosition[] = [];
    for (let first = shardId(0); first < this.shards; first = positions.at(-1)!.shards.end) {
      await using snapshot = await this.openSnapshot(first);
      const { shards, index, logTimeMs } = snapshot.head;
      positions.push({ shards, index: logIndex(index + 1), timeMs: logTimeMs });
    }
    return positions;
  }

  /** Takes a snapshot of the group that begins at `shard`. */
  async openSnapshot(shard: ShardId): Promise<OpenSnapshot> {
    const { runner } = this;
    const stream = runner.drawToken();
    const opened = await this.#persist(() =>
      runner.run({ kind: "openBackup", shard, stream, forwarded: false }, VALUE, routeTo(runner, shard)),
    );
    const { node, window, ...head } = openedSchema(decodeObject(opened!), "snapshot");
    return this.#snapshotOf(head, node, stream, window);
  }

  /** Opens the snapshot that a moment has of a group. */
  async openMomentGroup(moment: Moment, { node, ...head }: MomentGroup): Promise<OpenSnapshot> {
    const { runner } = this;
    const [shard, stream] = [head.shards.first, runner.drawToken()];
    const request = { kind: "streamMoment", node, moment: moment.id, shard, stream } as const;
    await askKeeper(this.#job, () => runner.run(request, BOOLEAN, routeTo(runner, shard)));
    return this.#snapshotOf({ ...head, isPinned: false }, node, stream, BACKUP_WINDOW);
  }

  #snapshotOf(head: GroupHead, node: NodeId, stream: number, window: number): OpenSnapshot {
    const { runner } = this;
    const route = routeTo(runner, head.shards.first);
    const release = { kind: "readBackup", node, stream, part: undefined } as const;
    let isNodeSilent = false;
    const noteFailure = (): void => {
      isNodeSilent = true;
    };
    const read: ReadPart = (part, firstMissing) => {
      const bytes = runner.run(
        { ...release, part, ...(firstMissing < part && { firstMissing }) },
        VALUE,
        route,
      );
      bytes.catch(noteFailure);
      return bytes;
    };
    return {
      head,
      parts: () => readParts(read, window, this.#job.env.clock),
      async [Symbol.asyncDispose]() {
        // Otherwise the node releases the snapshot after a while.
        if (!isNodeSilent) await runner.run(release, VALUE, route).catch(noteFailure);
      },
    };
  }

  async *records(id: KeyspaceId): AsyncGenerator<RecordBlock> {
    for (let shard = shardId(0); shard < this.shards; shard = shardId(shard + 1)) {
      for (let after: Uint8Array | undefined, more = true; more; ) {
        const page = await this.#persist(() =>
          this.runner.run(
            { kind: "readRecords", shard, id, after, forwarded: false },
            ENTRIES,
            routeTo(this.runner, shard),
          ),
        );
        if (page.entries.length > 0) yield { shard, records: page.entries };
        after = page.entries.at(-1)?.key;
        more = page.more;
      }
    }
  }

  /** For metrics and `doctor`. A failure does not make the backup less complete. */
  async recordBackup(timeMs: number): Promise<void> {
    try {
      await this.runner.run({ kind: "recordBackup", timeMs, forwarded: false }, BOOLEAN, "any");
    } catch (error) {
      this.#job.warn(`warning: the cluster has not recorded the backup's time: ${(error as Error).message}`);
    }
  }

  #persist<T>(call: () => Promise<T>): Promise<T> {
    this.#job.signal.throwIfAborted();
    return retrying(this.#job, call, { patienceMs: PATIENCE_MS, shouldRetry: isTransient });
  }
}

async function readCatalog(
  runner: RequestRunner,
  known: number | undefined,
): Promise<CatalogVersion | undefined> {
  const bytes = await runner.run({ kind: "readCatalog", known, forwarded: false }, VALUE, "any");
  return bytes && versionSchema(decodeObject(bytes), "catalog");
}
