/**
 * This folder keeps the search indexes of a node's replicas, and answers searches on their leaders
 * (`docs/internals/decisions/search.md`). An index is a cache that a replica derives from its own keys, so
 * nothing here is logged or stored. For example:
 *
 * 1. A replica applies `HSET book:1 title Roses`. `GroupData` tells its listener, and the `GroupIndex` notes
 *    the key as changed. At the end of the turn, `NodeIndexes` lets it read the key and append a row.
 * 2. The leader gets a `search`, and confirms it like any other read. An `OpenSearch` indexes the keys that
 *    are still noted, takes an `IndexView`, and runs the query on that in slices.
 * 3. The response has the best hits. If they are many, the client's node asks for further parts.
 */

import type { Search } from "../../../protocol/client/search-messages.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
import { isLabelIndex, labelIndexOf } from "../../search/label-index.ts";
import { encodePart } from "../../search/results.ts";
import { decodeTask } from "../../search/tasks.ts";
import type { ReadTime } from "../read/read-transaction.ts";
import type { GroupData } from "../state/group-data.ts";
import { type IndexDependencies, NodeIndexes } from "./node-indexes.ts";
import { OpenSearch } from "./open-search.ts";
import { SearchMemory } from "./search-memory.ts";
import { UNFINISHED } from "./unfinished.ts";

/** A search is closed if the client's node has not asked for this long. */
const IDLE_MS_MAX = 10_000;

interface Dependencies extends IndexDependencies {
  readonly account: MemoryAccount;
  /** The memory that one search may hold. */
  readonly heldBytesMax: number;
}

export class Searches {
  readonly indexes: NodeIndexes;
  begun = 0;
  readonly #deps: Dependencies;
  /** By token. */
  readonly #open = new Map<string, OpenSearch>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.indexes = new NodeIndexes(deps);
    deps.account.gauge(USE.searchIndexes, () =>
      Math.max(0, this.indexes.bytes + this.#retainedBytes - deps.memory.ownBytes),
    );
  }

  isOpen({ token }: Search): boolean {
    return this.#open.has(token);
  }

  /** See `GroupReader.read`. */
  read(data: GroupData, request: Search, time: Readonly<ReadTime>): ClientResponse | undefined {
    const { token, sequence } = request;
    const nowMs = this.#deps.env.clock.nowMs();
    const isCancelled = request.count === 0 && request.withContent;
    let search = this.#open.get(token);
    if (search !== undefined && (isCancelled || !this.#isValid(search))) {
      this.#close(token);
      search = undefined;
    }
    if (sequence !== (search?.sequence ?? 0)) return responseOf(encodePart({ state: "gone" }));
    if (search === undefined) {
      const { end } = data.shards;
      if (request.shardEnd > end) return responseOf(encodePart({ state: "split", end }));
      if (isLabelIndex(request.index)) this.indexes.addImplicit(labelIndexOf(request.keyspace));
      const part = this.indexes.find(data, request.index);
      if (part === undefined || part.stored.keyspace !== request.keyspace)
        return responseOf(encodePart({ state: "unknown" }));
      const task = decodeTask(request.task, part.index.documents.definition);
      // A node of 0.9.0 that replays its system log may still use another grammar. It will ask again.
      if (task === undefined) return responseOf(encodePart({ state: "unknown" }));
      const { account, heldBytesMax, host } = this.#deps;
      const deps = {
        indexes: this.indexes,
        time: host.time,
        random: this.#deps.env.random,
        memory: new SearchMemory(account, heldBytesMax),
      };
      search = new OpenSearch(deps, part, task, request, time, nowMs);
      this.#open.set(token, search);
      this.begun++;
    }
    try {
      const progress = search.serve(request, nowMs);
      if (typeof progress === "string") return progress === "unfinished" ? UNFINISHED : undefined;
      if (progress.isOver) this.#close(token);
      return responseOf(progress.part);
    } catch (error) {
      this.#close(token);
      throw error;
    }
  }

  /** Call it about once a second, and when the definitions have changed. */
  maintain(): void {
    this.indexes.follow();
    const idleSinceMs = this.#deps.env.clock.nowMs() - IDLE_MS_MAX;
    for (const [token, search] of this.#open)
      if (search.askedMs < idleSinceMs || !this.#isValid(search)) this.#close(token);
  }

  /** Releases all snapshots of the engine. */
  closeAll(): void {
    for (const token of this.#open.keys()) this.#close(token);
  }

  stop(): void {
    this.indexes.stop();
    this.closeAll();
  }

  /** The segments that only open searches still use. */
  get #retainedBytes(): number {
    const retained = new Set(
      [...this.#open.values()].flatMap(({ view, part }) =>
        (view?.frozen ?? [])
          .map(({ segment }) => segment)
          .filter((segment) => !part.index.segments.includes(segment)),
      ),
    );
    return [...retained].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  #isValid({ part, generation }: OpenSearch): boolean {
    return part.generation === generation && this.indexes.isUsable(part);
  }

  #close(token: string): void {
    this.#open.get(token)!.close();
    this.#open.delete(token);
  }
}

function responseOf(part: Uint8Array): ClientResponse {
  return { kind: "value", value: part, ageMs: 0 };
}
