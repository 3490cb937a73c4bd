import { shardId } from "../../../../protocol/ids.ts";
import { keyAfter, legalRange } from "../../../../protocol/key-after.ts";
import { SCAN_ENTRIES_MAX } from "../../../../protocol/limits.ts";
import type { ClientResponse, KeyValue } from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import type { RespWriter } from "../../../../protocol/resp.ts";
import { type HashedPosition, hashOfKey, type ScanPosition } from "../../../redis/scan-cursors.ts";
import { BufferedReply } from "../connection/buffered-reply.ts";
import type { CommandContext, ListItems } from "../context.ts";
import { shardOfDatabase } from "../databases/databases.ts";

export interface ShardScanSteps {
  /** The range of keys to scan in every shard. `end` is excluded; `undefined` is after the last key. */
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
  /** Most keys to visit. */
  readonly limit: number;
  /** Most shards to look into. */
  readonly shardsMax: number;
  /** Takes a key, borrowed during the call. Returns the bytes that it adds to the reply. */
  visit(key: Uint8Array): number;
  /** A list, or what writes the reply. `next`: where the next scan continues; `undefined` if all keys were visited. */
  readonly reply: ListItems | ((writer: RespWriter, next: ScanPosition | undefined) => void);
}

/**
 * A command over keys in no particular order, shard by shard. A client that does not know the cluster gets the keys of all
 * shards. A cluster client asks every node, so it gets the keys of the shards that this node leads, as from Redis Cluster.
 */
export class ShardScan implements ReplySink {
  readonly #context: CommandContext;
  readonly #reply: BufferedReply;
  readonly #steps: ShardScanSteps;
  readonly #shards: number;
  #shard: number;
  #start: Uint8Array;
  /** The hash of the key to continue after, until that key is found. */
  #soughtHash: bigint | undefined;
  #keysLeft: number;
  #shardsLeft: number;

  /** Scans from `position` on, and answers the command in `slot`. `shards`: how many the cluster has. */
  constructor(
    context: CommandContext,
    slot: number,
    position: ScanPosition | HashedPosition,
    shards: number,
    steps: ShardScanSteps,
  ) {
    this.#context = context;
    this.#reply = new BufferedReply(context, slot);
    this.#steps = { ...steps, ...legalRange(steps) };
    this.#shards = shards;
    this.#keysLeft = steps.limit;
    this.#shardsLeft = steps.shardsMax;
    this.#shard = position.shard;
    this.#start = this.#steps.start;
    if ("hash" in position) {
      this.#soughtHash = position.hash;
      // The first release has cursors of shard 0 that look like those of a very high one.
      if (position.shard >= shards) this.#shard = 0;
    } else if (position.after !== undefined) this.#continueAfter(position.after);
    else this.#shard = this.#shardFrom(position.shard);
    if (this.#shard >= shards) this.#finish(undefined);
    else this.#send();
  }

  reply(_requestId: number, response: ClientResponse): void {
    if (response.kind !== "entries") {
      this.#reply.fail(response);
      return;
    }
    const { entries, more } = response;
    if (this.#soughtHash !== undefined) {
      this.#seek(entries, this.#soughtHash, more);
      return;
    }
    let bytes = 0;
    for (const { key } of entries) bytes += this.#steps.visit(key);
    this.#keysLeft -= entries.length;
    if (!this.#reply.grow(bytes, "ask for less with SCAN")) return;
    const last = more ? entries.at(-1)?.key : undefined;
    if (last !== undefined && this.#continueAfter(last)) {
      if (this.#keysLeft > 0) this.#sendLater();
      else this.#finish({ shard: this.#shard, after: last });
      return;
    }
    this.#shard = this.#shardFrom(this.#shard + 1);
    this.#start = this.#steps.start;
    this.#shardsLeft--;
    if (this.#shard >= this.#shards) this.#finish(undefined);
    else if (this.#keysLeft > 0 && this.#shardsLeft > 0) this.#sendLater();
    else this.#finish({ shard: this.#shard, after: undefined });
  }

  /** Looks for the key to continue after. If it was deleted, the whole shard is scanned again. */
  #seek(entries: readonly KeyValue[], hash: bigint, more: boolean): void {
    const found = entries.find(({ key }) => hashOfKey(key) === hash);
    const last = entries.at(-1);
    if (found !== undefined) {
      this.#soughtHash = undefined;
      this.#continueAfter(found.key);
    } else if (!more || last === undefined || !this.#continueAfter(last.key)) {
      this.#soughtHash = undefined;
      this.#start = this.#steps.start;
    }
    this.#sendLater();
  }

  /** `false`: no key can come after `key`. */
  #continueAfter(key: Uint8Array): boolean {
    const next = keyAfter(key);
    if (next !== undefined) this.#start = next;
    return next !== undefined;
  }

  /** The first shard to scan, from `shard` on; the number of shards if there is none. */
  #shardFrom(shard: number): number {
    const { database, server } = this.#context;
    const { cluster, redirect } = server;
    const only = shardOfDatabase(database, this.#shards);
    if (only !== undefined && shard > only) return this.#shards;
    const first = only ?? shard;
    if (redirect === "forward") return first;
    const places = cluster.topology()?.shards ?? [];
    for (let i = first; i <= (only ?? this.#shards - 1); i++) {
      if (places[i]?.leader === cluster.self) return i;
    }
    return this.#shards;
  }

  #finish(next: ScanPosition | undefined): void {
    const { reply } = this.#steps;
    this.#reply.finish(typeof reply === "object" ? reply : (writer) => reply(writer, next));
  }

  /** The handler must not be called from within its own response. */
  #sendLater(): void {
    this.#context.server.clock.endOfTurn(() => this.#send());
  }

  #send(): void {
    const isSeeking = this.#soughtHash !== undefined;
    this.#context.execute(
      {
        kind: "scan",
        start: this.#start,
        end: this.#steps.end,
        limit: isSeeking ? SCAN_ENTRIES_MAX : Math.min(this.#keysLeft, SCAN_ENTRIES_MAX),
        keysOnly: true,
        consistency: "linearizable",
        shard: shardId(this.#shard),
      },
      this,
      0,
    );
  }
}
