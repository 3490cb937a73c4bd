import { type ShardId, shardId } from "../../../protocol/ids.ts";
import { type BatchCommand, type BatchId, compareBatchIds } from "../../../protocol/log/batch-commands.ts";

/** A batch that is committed, and that a participant may not have finished yet. */
export interface CommitRecord {
  readonly id: BatchId;
  /** Those that the batch may have locked. */
  readonly shards: readonly ShardId[];
  /** See `encodeMutations`. */
  readonly mutations: Uint8Array;
  /** The log time of the commit. */
  readonly timeMs: number;
}

export type PlainCommits = readonly [
  generation: number,
  records: readonly (readonly [
    generation: number,
    number: number,
    shards: readonly number[],
    mutations: Uint8Array,
    timeMs: number,
    unused: boolean,
  ])[],
];

const NO_RECORDS: readonly CommitRecord[] = [];

/**
 * What the group of shard 0 stores for its next leader, which must finish the batches that an earlier
 * coordinator has committed.
 */
export class CommitRecords {
  /** That of the latest coordinator; 0: the cluster has never had one. */
  generation = 0;
  /** The oldest first. */
  records = NO_RECORDS;

  /**
   * `revision`: that of the group. A recovery raises it far, so a recovered group repeats no generation that
   * its lost replicas have used.
   */
  apply(command: BatchCommand, timeMs: number, revision: number): void {
    if (command.kind === "start" || command.kind === "recover") {
      this.generation = Math.max(this.generation + 1, revision);
    } else if (command.kind === "commit") {
      // The command points into a log entry, so store a copy.
      const { id, shards, mutations } = command;
      this.records = [...this.records, { id, shards, mutations: new Uint8Array(mutations), timeMs }];
    } else if (command.kind === "forget") {
      this.records = this.records.filter(({ id }) =>
        command.ids.every((other) => compareBatchIds(id, other) !== 0),
      );
    }
  }

  dump(): PlainCommits {
    return [
      this.generation,
      this.records.map(({ id, shards, mutations, timeMs }) => [
        id.generation,
        id.number,
        shards,
        mutations,
        timeMs,
        true,
      ]),
    ];
  }

  restore([latest, records]: PlainCommits): void {
    this.generation = latest;
    this.records = records.map(([generation, number, shards, mutations, timeMs]) => ({
      id: { generation, number },
      shards: shards.map(shardId),
      mutations: new Uint8Array(mutations),
      timeMs,
    }));
  }
}
