import type { ShardId } from "../../../../protocol/ids.ts";
import { keyAfter, legalRange } from "../../../../protocol/key-after.ts";
import { SCAN_ENTRIES_MAX } from "../../../../protocol/limits.ts";
import type { ClientResponse, KeyValue } from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import type { RespWriter } from "../../../../protocol/resp.ts";
import { BufferedReply } from "../connection/buffered-reply.ts";
import type { CommandContext, ListItems } from "../context.ts";
import { shardOfDatabase } from "../databases/databases.ts";

export interface RangeScanSteps {
  readonly start: Uint8Array;
  /** Excluded; `undefined` is after the last key. */
  readonly end: Uint8Array | undefined;
  /** Most entries to visit. */
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Without it, all shards that the database may lie in. */
  readonly shard?: ShardId;
  /** Takes an entry, borrowed during the call. Returns the bytes that it adds to the reply. */
  visit(entry: KeyValue): number;
  /** Whether to stop early; asked after each request. */
  isDone?(): boolean;
  readonly reply: ListItems | ((writer: RespWriter) => void);
}

/** A command over a range of keys in their order, as one scan request after the other. */
export class RangeScan implements ReplySink {
  readonly #context: CommandContext;
  readonly #reply: BufferedReply;
  readonly #steps: RangeScanSteps;
  #start: Uint8Array;
  #left: number;

  /** Scans, and answers the command in `slot`. */
  constructor(context: CommandContext, slot: number, steps: RangeScanSteps) {
    this.#context = context;
    this.#reply = new BufferedReply(context, slot);
    this.#steps = { ...steps, ...legalRange(steps) };
    this.#start = this.#steps.start;
    this.#left = steps.limit;
    this.#send();
  }

  reply(_requestId: number, response: ClientResponse): void {
    if (response.kind !== "entries") {
      this.#reply.fail(response);
      return;
    }
    const { entries, more } = response;
    let bytes = 0;
    for (const entry of entries) bytes += this.#steps.visit(entry);
    this.#left -= entries.length;
    if (!this.#reply.grow(bytes, "ask for less with SCAN or LIMIT")) return;
    const last = more ? entries.at(-1) : undefined;
    const next = last === undefined ? undefined : keyAfter(last.key);
    if (next === undefined || this.#left <= 0 || this.#steps.isDone?.() === true) {
      this.#reply.finish(this.#steps.reply);
      return;
    }
    this.#start = next;
    // The handler must not be called from within its own response.
    this.#context.server.clock.endOfTurn(() => this.#send());
  }

  #send(): void {
    const { end, keysOnly } = this.#steps;
    const { database, server } = this.#context;
    const shard = this.#steps.shard ?? shardOfDatabase(database, server.cluster.topology()?.shards.length);
    const limit = Math.min(this.#left, SCAN_ENTRIES_MAX);
    this.#context.execute(
      { kind: "scan", start: this.#start, end, limit, keysOnly, consistency: "linearizable", shard },
      this,
      0,
    );
  }
}
