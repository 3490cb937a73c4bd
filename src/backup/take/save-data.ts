/** Writes the snapshots and leaderless records of one backup. */
import { firstShardOf } from "../../../protocol/client/backup-rows.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { Job } from "../../migration/job.ts";
import { atOneMoment, isTransient } from "../../migration/moment.ts";
import type { BlockFiles } from "../format/block-file.ts";
import { encodeRecords } from "../format/blocks.ts";
import type { Catalog } from "../format/catalog.ts";
import type { Manifest, SavedGroup, SavedRecords } from "../format/manifest.ts";
import type { ClusterSource, OpenSnapshot } from "./cluster-source.ts";

export type SavedData = Pick<Manifest, "catalog" | "groups" | "leaderless">;

const ATTEMPTS_MAX = 5;
const SLOW_LINK = "if a value needs over a minute to arrive, run the backup closer to the cluster";
const SLOW_REPLICAS = "if the links between the nodes are slow, raise --request-timeout-ms on the nodes";

/** Saves all groups and the catalog as they were at one moment. */
export async function saveMoment(job: Job, source: ClusterSource, files: BlockFiles): Promise<SavedData> {
  const saved = await atOneMoment(job, source.runner, "backup", async (moment) => {
    const catalog = source.catalogOf(moment);
    const saver = new GroupSaver(job, source, files);
    const groups: SavedGroup[] = [];
    for (const group of moment.groups)
      groups.push(await saver.save(() => source.openMomentGroup(moment, group)));
    return { catalog, groups };
  });
  return withRecords(job, source, files, saved);
}

/**
 * Takes and saves the snapshot of one group after the other. Only an archive can bring them to the same
 * time. Unlike a moment, they need not be taken again when a node fails.
 */
export async function saveInTurn(job: Job, source: ClusterSource, files: BlockFiles): Promise<SavedData> {
  const saver = new GroupSaver(job, source, files);
  const groups: SavedGroup[] = [];
  // It is read right after the last snapshot is taken, so every keyspace in it has its keys in all snapshots.
  let catalog: Catalog | undefined;
  const opened = async ({ head }: OpenSnapshot): Promise<void> => {
    if (head.shards.end === source.shards) ({ catalog } = await source.current());
  };
  // Each snapshot says where its group ends, so a split in between leaves no shard out.
  for (let first = shardId(0); first < source.shards; first = groups.at(-1)!.shards.end)
    groups.push(await saver.save(() => source.openSnapshot(first), opened));
  return withRecords(job, source, files, { catalog: catalog!, groups });
}

/** Adds the leaderless keyspaces. */
async function withRecords(
  job: Job,
  source: ClusterSource,
  files: BlockFiles,
  { catalog, groups }: Omit<SavedData, "leaderless">,
): Promise<SavedData> {
  const { keyspaces } = catalog;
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
  return { catalog: { ...catalog, keyspaces: { ...keyspaces, drops, live } }, groups, leaderless };
}

class GroupSaver {
  readonly #job: Job;
  readonly #source: ClusterSource;
  readonly #files: BlockFiles;
  #bytes = 0;

  constructor(job: Job, source: ClusterSource, files: BlockFiles) {
    job.progress.begin("saving", "bytes");
    this.#job = job;
    this.#source = source;
    this.#files = files;
  }

  async save(
    open: () => Promise<OpenSnapshot>,
    opened?: (snapshot: OpenSnapshot) => Promise<void>,
  ): Promise<SavedGroup> {
    const bytesBefore = this.#bytes;
    for (let attempt = 1; ; attempt++) {
      await using snapshot = await open();
      await opened?.(snapshot);
      const { head } = snapshot;
      const { first } = head.shards;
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
  { omissions, progress }: Job,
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
    omissions.add("keyspaces", { keyspace: name }, "it was dropped during the backup");
    return undefined;
  }
}

function withAdvice(cause: FlotillaError, advice: string): FlotillaError {
  return new FlotillaError(cause.code, `${cause.message}; ${advice}`, cause.outcome, { cause });
}
