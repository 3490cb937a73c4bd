/** Writes the snapshots and leaderless records of one backup. */
import { firstShardOf } from "../../../protocol/client/backup-rows.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { Job } from "../../migration/job.ts";
import type { BlockFiles } from "../format/block-file.ts";
import { encodeRecords } from "../format/blocks.ts";
import type { Catalog } from "../format/catalog.ts";
import type { Manifest, SavedGroup, SavedRecords } from "../format/manifest.ts";
import { type ClusterSource, isTransient } from "./cluster-source.ts";

export type SavedData = Pick<Manifest, "catalog" | "groups" | "leaderless">;

const ATTEMPTS_MAX = 5;
const SLOW_LINK = "if a value needs over a minute to arrive, run the backup closer to the cluster";
const SLOW_REPLICAS = "if the links between the nodes are slow, raise --request-timeout-ms on the nodes";

/**
 * The cluster has transactions across groups, so its snapshots are of no use without an archive that began
 * before them.
 */
export class ArchiveNeeded extends Error {}

export async function saveData(
  job: Job,
  source: ClusterSource,
  files: BlockFiles,
  hasArchive: boolean,
): Promise<SavedData> {
  const saver = new GroupSaver(job, source, files, hasArchive);
  const groups: SavedGroup[] = [];
  job.progress.begin("saving", "bytes");
  // Each snapshot says where its group ends, so a split in between leaves no shard out.
  for (let first = shardId(0); first < source.shards; first = groups.at(-1)!.shards.end)
    groups.push(await saver.save(first));
  const { keyspaces } = saver.catalog!;
  const leaderless: SavedRecords[] = [];
  const live: Keyspace[] = [];
  for (const keyspace of keyspaces.live) {
    if (keyspace.mode === "quorum") {
      const saved = await saveRecords(job, source, files, keyspace);
      if (saved === undefined) continue;
      leaderless.push(saved);
    }
    live.push(keyspace);
  }
  job.progress.end();
  const drops = keyspaces.drops + keyspaces.live.length - live.length;
  return { catalog: { ...saver.catalog!, keyspaces: { ...keyspaces, drops, live } }, groups, leaderless };
}

class GroupSaver {
  /** As of the last group's snapshot: every keyspace in it has its keys in all snapshots. */
  catalog: Catalog | undefined;
  readonly #job: Job;
  readonly #source: ClusterSource;
  readonly #files: BlockFiles;
  readonly #hasArchive: boolean;
  #bytes = 0;

  constructor(job: Job, source: ClusterSource, files: BlockFiles, hasArchive: boolean) {
    this.#hasArchive = hasArchive;
    this.#job = job;
    this.#source = source;
    this.#files = files;
  }

  async save(first: ShardId): Promise<SavedGroup> {
    const bytesBefore = this.#bytes;
    for (let attempt = 1; ; attempt++) {
      await using snapshot = await this.#source.openSnapshot(first);
      const { head } = snapshot;
      if (head.hasBatches && !this.#hasArchive && widthOf(head.shards) < this.#source.shards)
        throw new ArchiveNeeded();
      if (head.shards.end === this.#source.shards) this.catalog = (await this.#source.current()).catalog;
      try {
        const name = `group-${String(first).padStart(4, "0")}`;
        return { ...head, file: await this.#files.write(name, this.#counted(snapshot.parts())) };
      } catch (error) {
        if (!isTransient(error)) throw error;
        if (attempt === ATTEMPTS_MAX) throw withAdvice(error, SLOW_LINK);
        this.#job.warn(`saving the group of shard ${first} again: ${error.message}`);
        this.#job.progress.advance(bytesBefore - this.#bytes);
        this.#bytes = bytesBefore;
      }
    }
  }

  /** Estimates the total from the shards that are done. */
  async *#counted(parts: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const { progress, signal } = this.#job;
    let shardsDone = 0;
    for await (const part of parts) {
      signal.throwIfAborted();
      const shard = firstShardOf(part);
      if (shard > shardsDone) progress.setTotal(Math.ceil((this.#bytes * this.#source.shards) / shard));
      shardsDone = shard;
      this.#bytes += part.length;
      progress.advance(part.length);
      yield part;
    }
  }
}

/** `undefined`: the keyspace was dropped meanwhile. */
async function saveRecords(
  { progress, warn }: Job,
  source: ClusterSource,
  files: BlockFiles,
  { id, name }: Keyspace,
): Promise<SavedRecords | undefined> {
  progress.begin(`saving keyspace ${name}`, "keys");
  async function* blocks(): AsyncGenerator<Uint8Array> {
    let [keys, shardsDone] = [0, 0];
    for await (const block of source.records(id)) {
      if (block.shard > shardsDone) progress.setTotal(Math.ceil((keys * source.shards) / block.shard));
      shardsDone = block.shard;
      keys += block.records.length;
      progress.advance(block.records.length);
      yield encodeRecords(block);
    }
  }
  try {
    return { keyspace: id, file: await files.write(`records-${id}`, blocks()) };
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (error.retryable) throw withAdvice(error, `${SLOW_REPLICAS}; ${SLOW_LINK}`);
    if (error.code !== "NO_KEYSPACE") throw error;
    warn(`keyspace ${name} was dropped during the backup, and is left out`);
    return undefined;
  }
}

function withAdvice(cause: FlotillaError, advice: string): FlotillaError {
  return new FlotillaError(cause.code, `${cause.message}; ${advice}`, cause.outcome, { cause });
}
