import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { decodeMutation, encodeMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { type ShardRange, shardsIn } from "../../../protocol/shard-range.ts";
import { TREE_PAGE_BYTES } from "../../data/tree/balance.ts";
import { JobError } from "../../migration/job.ts";
import { SendWindow } from "./send-window.ts";
import type { RestoreTarget } from "./target.ts";

type CopyPages = Extract<Mutation, { kind: "copyPages" }>;

/** The mutations of one group of the target. */
interface GroupStream {
  readonly shards: ShardRange;
  /** The mutations that are not sent yet, and what they will take in the log. */
  readonly writer: ByteWriter;
  loggedBytes: number;
  /** How many mutations were added, and how many of those were sent. */
  added: number;
  sent: number;
  /** Resolves when the group has all mutations that were sent. */
  written: Promise<void>;
}

const REQUEST_BYTES = 256 * 1024;
/** For the requests in flight, and again for the unsent mutations of all groups. */
const WINDOW_BYTES = 4 * 1024 * 1024;

/**
 * Sends mutations to the groups of their shards. Requests are pipelined, and each group applies its mutations
 * once and in order.
 */
export class MutationSender {
  readonly #target: RestoreTarget;
  readonly #groups: readonly GroupStream[];
  readonly #byShard: readonly GroupStream[];
  readonly #window = new SendWindow(WINDOW_BYTES);
  #step: "add" | "replay" = "add";
  #unsentBytes = 0;

  constructor(target: RestoreTarget, groups: readonly ShardRange[]) {
    this.#target = target;
    const written = Promise.resolve();
    this.#groups = groups.map((shards) => ({
      shards,
      writer: new ByteWriter(),
      loggedBytes: 0,
      added: 0,
      sent: 0,
      written,
    }));
    this.#byShard = this.#groups.flatMap((group) => shardsIn(group.shards).map(() => group));
  }

  /** Until `beginReplay`, each key may come only once. */
  add(mutation: Mutation): void {
    const group = this.#byShard[mutation.shard];
    if (group === undefined)
      throw new JobError("DAMAGED", `the backup has keys of an unknown shard ${mutation.shard}`);
    const before = group.writer.length;
    encodeMutation(group.writer, mutation);
    // The leader logs an edited page whole.
    const bytes = group.writer.length - before + (mutation.kind === "editPage" ? TREE_PAGE_BYTES : 0);
    group.added++;
    group.loggedBytes += bytes;
    this.#unsentBytes += bytes;
    if (group.loggedBytes >= REQUEST_BYTES) this.#send(group);
    else if (this.#unsentBytes >= WINDOW_BYTES) this.#sendAll();
  }

  beginReplay(): void {
    this.#sendAll();
    this.#step = "replay";
  }

  /**
   * Whether the mutation needs `copyBetweenGroups`. It does if it copies pages between two shards that were
   * in the same group of the original cluster, but are in different groups of the target.
   */
  spansGroups(mutation: Mutation): mutation is CopyPages {
    return (
      mutation.kind === "copyPages" && this.#byShard[mutation.fromShard] !== this.#byShard[mutation.shard]
    );
  }

  async copyBetweenGroups(copy: CopyPages): Promise<void> {
    await this.drain();
    const writer = new ByteWriter();
    encodeMutation(writer, copy);
    for (let next = 0; ; await this.room()) {
      const reader = new CborReader(await this.#target.readPages(copy.fromShard, writer.view(), next));
      if (reader.remaining === 0) return;
      while (reader.remaining > 0) {
        const put = decodeMutation(reader) as Extract<Mutation, { kind: "putPage" }>;
        this.add(put);
        next = put.page + 1;
      }
    }
  }

  /** Resolves when the caller may add more. */
  room(): Promise<void> {
    return this.#window.room();
  }

  /** Resolves when the groups have all mutations. */
  drain(): Promise<void> {
    this.#sendAll();
    return this.#window.drain();
  }

  #sendAll(): void {
    for (const group of this.#groups) if (group.added > group.sent) this.#send(group);
  }

  #send(group: GroupStream): void {
    group.written = this.#write(group, group.writer.copy());
    this.#window.add(group.loggedBytes, group.written);
    this.#unsentBytes -= group.loggedBytes;
    group.writer.reset();
    group.loggedBytes = 0;
    group.sent = group.added;
  }

  async #write(group: GroupStream, data: Uint8Array): Promise<void> {
    const { shards, sent: position, added: end, written: earlier } = group;
    const step = this.#step;
    let done = await this.#target.write(shards.first, step, position, data);
    await earlier;
    // The request has overtaken an earlier one, or the leader has taken only a part.
    while (done < end) {
      done = await this.#target.write(shards.first, step, position, data);
      if (done < position) break;
    }
    if (done < end || done > group.sent)
      throw new JobError("RECOVERED", "the cluster was recovered during the restore; run it again");
  }
}
