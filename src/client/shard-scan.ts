import type { ErrorName } from "../../protocol/errors.ts";
import { keyAfter } from "../../protocol/key-after.ts";
import { SCAN_ENTRIES_MAX, SLOTS } from "../../protocol/limits.ts";
import type { Consistency, KeyValue } from "../../protocol/messages.ts";
import { type ShardRange, scanFieldsOf, widthOf } from "../../protocol/shard-range.ts";
import { BOOLEAN, ENTRIES, type OpenedSnapshot, SNAPSHOT } from "./answers.ts";
import { FlotillaError } from "./errors.ts";
import type { KeyRunner } from "./keyspace-runner.ts";

/** The options of a scan that all shards share. */
export interface PageRequest {
  readonly end: Uint8Array | undefined;
  readonly keysOnly: boolean;
  readonly withTypes: true | undefined;
  readonly consistency: Consistency;
  readonly snapshot: SnapshotRequest | undefined;
}

/** The scan reads each shard from a snapshot. */
export interface SnapshotRequest {
  readonly leaseMs: number;
  /**
   * If a shard's snapshot is lost, this is called and the scan continues with current data. Without it the
   * scan fails.
   */
  readonly fallback: ((shard: number) => void) | undefined;
}

interface Page {
  readonly entries: readonly KeyValue[];
  readonly more: boolean;
}

/** The errors that mean that a snapshot is lost, or its node. */
const LOST: ReadonlySet<ErrorName> = new Set(["SNAPSHOT_GONE", "UNAVAILABLE", "TIMEOUT", "SHUTTING_DOWN"]);

/**
 * A scan of one shard, or of the shards of one group.
 *
 * It fetches the entries in pages from the current leader. It continues after the last key, so nodes keep no
 * state for it, and the leader may change. The next page is requested when half of the last one was used:
 * early enough to arrive in time, and never for a scan that the caller has abandoned. Each page is larger
 * than the one before, up to a limit.
 *
 * A snapshot is kept by one node, and all pages come from that node. If the node is lost or the lease has
 * ended, the scan fails, or continues with current data, as `SnapshotRequest` says.
 */
export class ShardScan {
  readonly #runner: KeyRunner;
  readonly #request: PageRequest;
  readonly #shards: ShardRange;
  #start: Uint8Array | undefined;
  #pageEntries: number;
  /** How many more entries may be fetched. */
  #left: number;
  #entries: readonly KeyValue[] = [];
  #at = 0;
  #fetching: Promise<readonly KeyValue[]> | undefined;
  #opening: Promise<OpenedSnapshot> | undefined;
  /** The snapshot was lost. */
  #isLost = false;
  #hasShortPages = false;

  /** `pageEntries`: the size of the first page. `limit`: the most entries that the caller will use. */
  constructor(
    runner: KeyRunner,
    shards: ShardRange,
    start: Uint8Array,
    pageEntries: number,
    limit: number,
    request: PageRequest,
  ) {
    this.#runner = runner;
    this.#shards = shards;
    this.#start = start;
    this.#pageEntries = pageEntries;
    this.#left = limit;
    this.#request = request;
  }

  /** The current entry; `undefined`: call `ready` first. */
  get current(): KeyValue | undefined {
    return this.#entries[this.#at];
  }

  /**
   * Whether the rest is cheaper to read shard by shard. The leader seeks in each shard for each page, which
   * is wasteful if a page holds only a few large values.
   */
  get shouldDivide(): boolean {
    return this.#hasShortPages && this.current === undefined && this.#fetching === undefined;
  }

  /** Requests the first page. */
  begin(): void {
    this.#fetch();
  }

  /** Moves to the next entry. */
  advance(): void {
    this.#at++;
    if (this.#at * 2 >= this.#entries.length && !this.#hasShortPages) this.#fetch();
  }

  /**
   * Waits until there is a current entry; `false`: the scan is at its end. Rejects with a `FlotillaError`.
   */
  async ready(): Promise<boolean> {
    while (this.current === undefined) {
      this.#fetch();
      if (this.#fetching === undefined) return false;
      const page = await this.#fetching;
      this.#fetching = undefined;
      this.#entries = page;
      this.#at = 0;
    }
    return true;
  }

  /** Closes the snapshot, without waiting for the answer. */
  close(): void {
    if (this.#isLost) return;
    this.#opening
      ?.then(({ snapshot, address }) =>
        this.#runner.run({ kind: "closeSnapshot", snapshot }, BOOLEAN, { address }),
      )
      .catch(() => undefined);
  }

  #fetch(): void {
    const start = this.#start;
    if (start === undefined || this.#fetching !== undefined) return;
    const limit = Math.min(this.#pageEntries, this.#left);
    this.#pageEntries = Math.min(2 * limit, SCAN_ENTRIES_MAX);
    this.#fetching = this.#page(start, limit).then(({ entries, more }) => {
      const last = entries.at(-1);
      this.#left -= entries.length;
      this.#start = more && this.#left > 0 && last !== undefined ? keyAfter(last.key) : undefined;
      this.#hasShortPages =
        this.#start !== undefined && entries.length < Math.min(limit, widthOf(this.#shards) / 2);
      return entries;
    });
    // `ready` reports the error, if the caller still calls it.
    this.#fetching.catch(() => undefined);
  }

  async #page(start: Uint8Array, limit: number): Promise<Page> {
    const { snapshot: wanted, end, keysOnly, withTypes, consistency } = this.#request;
    const scan = {
      kind: "scan",
      start,
      end,
      limit,
      keysOnly,
      withTypes,
      consistency,
      ...scanFieldsOf(this.#shards),
    } as const;
    if (wanted === undefined || this.#isLost) return this.#runner.run(scan, ENTRIES, { slot: this.#slot });
    this.#opening ??= this.#runner.run(
      { kind: "openSnapshot", shard: this.#shards.first, leaseMs: wanted.leaseMs, consistency },
      SNAPSHOT,
      { slot: this.#slot },
    );
    const { snapshot, address } = await this.#opening;
    try {
      return await this.#runner.run({ ...scan, snapshot }, ENTRIES, { address });
    } catch (error) {
      const { code, message } = error as FlotillaError;
      if (!LOST.has(code)) throw error;
      if (wanted.fallback === undefined) {
        throw new FlotillaError(
          "SNAPSHOT_GONE",
          `the snapshot of shard ${this.#shards.first} at ${address} is gone: ${message}`,
          "notDone",
          { cause: error },
        );
      }
      this.#isLost = true;
      wanted.fallback(this.#shards.first);
      return this.#runner.run(scan, ENTRIES, { slot: this.#slot });
    }
  }

  /** The first slot of the range. All its slots lead to the same nodes. */
  get #slot(): number {
    return Math.ceil((this.#shards.first * SLOTS) / this.#runner.shards);
  }
}
