/**
 * Finds out what this node and another replica of a shard have different, by their hash trees, and gives both
 * the merged records.
 */
import type { LogIndex, NodeId, ShardId } from "../../protocol/ids.ts";
import { nameOfBytes } from "../lib/bytes.ts";
import { childrenOf } from "./core/hash-tree.ts";
import { hashOfRecord, latestTimestampOf, mergeEncoded } from "./core/record-format.ts";
import type { Timestamp } from "./core/version.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { NoAnswer, type Questions } from "./questions.ts";
import type { KeyHash, Place } from "./replica-messages.ts";
import type { ShardSurvey } from "./shard-survey.ts";

/** How many nodes of a tree one message asks for, and below how many it asks for keys. */
const NODES_PER_MESSAGE = 4096;
const PARENTS_PER_MESSAGE = 1024;
/**
 * How many records are exchanged at a time, and how large this node's copies may be together. A full
 * connection would drop them.
 */
const RECORDS_AT_A_TIME = 64;
const BYTES_AT_A_TIME = 8 * 1024 * 1024;

/** A repair of a shard, with the log index of the members that take part. */
export interface RepairRun {
  readonly shard: ShardId;
  readonly version: LogIndex;
  readonly began: Timestamp;
}

export class Comparison {
  readonly #context: LeaderlessContext;
  readonly #survey: ShardSurvey;
  readonly #questions: Pick<Questions, "ask">;

  constructor(context: LeaderlessContext, survey: ShardSurvey, questions: Pick<Questions, "ask">) {
    this.#context = context;
    this.#survey = survey;
    this.#questions = questions;
  }

  /**
   * Tells a replica that the repair begins. Resolves to whether its clock is now ahead of that. Rejects with
   * `NoAnswer`, as `settle` does.
   */
  async greet(run: RepairRun, node: NodeId): Promise<boolean> {
    return (await this.#hashesOf(run, node, 0, [0])).isAhead;
  }

  /** Exchanges with a replica what differs. Returns how many records this node has learned from. */
  async settle(run: RepairRun, node: NodeId): Promise<number> {
    const { shard } = run;
    const { level, nodes } = await this.#differingNodes(run, node);
    let learned = 0;
    for (let at = 0; at < nodes.length; at += PARENTS_PER_MESSAGE) {
      const part = nodes.slice(at, at + PARENTS_PER_MESSAGE);
      const answer = await this.#questions.ask(node, { kind: "below", shard, level, nodes: part }, "keys");
      // The keys are a part of a frame.
      const theirs = answer.keys.map(({ hash, key, keyspace }) => ({ hash, key: key.slice(), keyspace }));
      const ours = await this.#survey.keysOf(shard, level, new Set(part));
      learned += await this.#exchange(shard, node, differingKeys(ours, theirs));
    }
    return learned;
  }

  /** The nodes that differ at the last level that both trees have. */
  async #differingNodes(
    run: RepairRun,
    node: NodeId,
  ): Promise<{ readonly level: number; readonly nodes: readonly number[] }> {
    const tree = await this.#survey.treeOf(run.shard);
    let nodes = [0];
    let { depth } = tree;
    for (let level = 0; ; level++) {
      const differing: number[] = [];
      for (let at = 0; at < nodes.length; at += NODES_PER_MESSAGE) {
        const part = nodes.slice(at, at + NODES_PER_MESSAGE);
        const answer = await this.#hashesOf(run, node, level, part);
        if (answer.forgotten > this.#survey.marksOf(run.shard).forgotten) {
          await this.#survey.forget(run.shard, answer.forgotten);
          return await this.#differingNodes(run, node);
        }
        depth = Math.min(depth, answer.depth);
        differing.push(...tree.differing(level, part, answer.hashes));
      }
      if (level >= depth || differing.length === 0) return { level, nodes: differing };
      nodes = childrenOf(differing);
    }
  }

  async #hashesOf(
    { shard, version, began }: RepairRun,
    node: NodeId,
    level: number,
    nodes: readonly number[],
  ) {
    const { forgotten } = this.#survey.marksOf(shard);
    const question = { kind: "hashes", shard, version, began, forgotten, level, nodes } as const;
    const answer = await this.#questions.ask(node, question, "hashed");
    const hashes = new Uint32Array(answer.hashes.slice().buffer);
    if (hashes.length !== 2 * nodes.length) throw new NoAnswer(`${node} has built a smaller hash tree`);
    return { ...answer, hashes };
  }

  /** Returns how many records this node has learned from. */
  async #exchange(shard: ShardId, node: NodeId, keys: readonly Omit<Place, "shard">[]): Promise<number> {
    let learned = 0;
    for (let at = 0; at < keys.length; ) {
      const exchanges: Promise<boolean>[] = [];
      let bytes = 0;
      while (at < keys.length && exchanges.length < RECORDS_AT_A_TIME && bytes < BYTES_AT_A_TIME) {
        const place = { shard, ...keys[at++]! };
        const own = this.#context.store.newest(place);
        bytes += own?.length ?? 0;
        exchanges.push(this.#exchangeRecord(place, own ? hashOfRecord(own) : 0, node));
      }
      const results = await Promise.all(exchanges);
      learned += results.filter((hasLearned) => hasLearned).length;
    }
    return learned;
  }

  /** Both get the merged record. True if this node's, whose hash is `known`, was not that. */
  async #exchangeRecord(place: Place, known: number, node: NodeId): Promise<boolean> {
    const { observe, setsOf, store } = this.#context;
    const { key, keyspace, shard } = place;
    const version = setsOf(shard)?.version;
    if (version === undefined) throw new NoAnswer("this node holds the shard no more");
    const { record } = await this.#questions.ask(
      node,
      { kind: "read", shard, version, keyspace, key, known },
      "record",
    );
    if (record === "same") return false;
    if (record !== undefined) observe(latestTimestampOf(record));
    const before = store.newest(place);
    if (before === null) throw new NoAnswer("the record is damaged on this node");
    const merged =
      record === undefined ? before : before === undefined ? record : mergeEncoded(before, record);
    const hasLearned = merged !== undefined && merged !== before;
    const kept = merged?.slice();
    if (hasLearned) store.put(place, before, kept!);
    const theirs = record === undefined ? 0 : hashOfRecord(record);
    if (kept !== undefined && hashOfRecord(kept) !== theirs) {
      // It may have a count of this node that a crash could still undo.
      if (!(await store.settled())) throw new NoAnswer("the disk of this node is full");
      await this.#questions.ask(
        node,
        { kind: "write", shard, version, keyspace, key, record: kept },
        "written",
      );
    }
    return hasLearned;
  }
}

/** The keys that only one of two replicas has, or whose records differ. */
function differingKeys(ours: readonly KeyHash[], theirs: readonly KeyHash[]): Omit<Place, "shard">[] {
  const hashes = new Map(ours.map((entry) => [nameOf(entry), entry.hash]));
  const differing: KeyHash[] = [];
  for (const entry of theirs) {
    const name = nameOf(entry);
    if (hashes.get(name) !== entry.hash) differing.push(entry);
    hashes.delete(name);
  }
  for (const entry of ours) if (hashes.has(nameOf(entry))) differing.push(entry);
  return differing.map(({ key, keyspace }) => ({ key, keyspace }));
}

function nameOf({ key, keyspace }: KeyHash): string {
  return `${keyspace} ${nameOfBytes(key)}`;
}
