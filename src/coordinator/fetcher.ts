import { CborReader } from "../../protocol/cbor.ts";
import {
  FOUND,
  isKeyNeed,
  type KeyNeed,
  type Need,
  type ParticipantRequest,
} from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { BatchId } from "../../protocol/log/batch-commands.ts";
import type { ErrorResponse } from "../../protocol/messages.ts";
import type { Work } from "../data/work-meter.ts";
import { type CoordinatorDependencies, fetchedBytesMax } from "./dependencies.ts";
import { type FetchedKeys, nameOf } from "./fetched-keys.ts";
import { KeyMap } from "./key-map.ts";
import { byGroup, exchange, pause, RETRY_MS } from "./participants.ts";
import { UnlockedView } from "./unlocked-view.ts";

/**
 * The maximum number of items (keys, pages, scans, shard locks) and of key bytes in one request to a group. A
 * larger request would block the group for too long.
 */
const NEEDS_MAX = 4096;
const KEY_BYTES_MAX = 1024 * 1024;

/** A response or round that adds this much is progress, and not a search for single keys or pages. */
export const PROGRESS_BYTES = 64 * 1024;

/** Locks and fetches what one batch needs, from all groups in parallel. */
export class Fetcher {
  /** The shards that were sent a request, and so may hold locks. */
  readonly shards = new Set<ShardId>();
  /** The shards that have timed out. */
  readonly silent = new Set<ShardId>();
  /** The latest log time that a participant has reported. The commit must not be dated earlier. */
  timeMs = 0;
  /** Called after each large response. */
  onProgress: (() => void) | undefined;
  readonly #deps: CoordinatorDependencies;
  readonly #id: BatchId | UnlockedView;
  readonly #keys: FetchedKeys;
  readonly #silentMs: number;

  /** If `id` is an `UnlockedView`, the fetcher reads the keys without locking them. */
  constructor(
    deps: CoordinatorDependencies,
    id: BatchId | UnlockedView,
    keys: FetchedKeys,
    silentMs: number,
  ) {
    this.#deps = deps;
    this.#id = id;
    this.#keys = keys;
    this.#silentMs = silentMs;
  }

  /**
   * Fetches `needs`, such as keys and pages, into `#keys`. Skips shards that have timed out, and fetches no
   * more data once the batch has reached its size limit.
   */
  async fetch(needs: readonly Need[]): Promise<void> {
    const { host } = this.#deps;
    const parts = byGroup(this.#deps, withoutDuplicates(needs, host.work), ({ shard }) => shard);
    await Promise.all(
      parts.map(async (part) => {
        for (let start = 0; start < part.length; ) {
          const request = requestAt(part, start);
          start += request.length;
          await this.#fetchAll(request, host.runningMs);
          if (request.some(({ shard }) => this.silent.has(shard))) return this.#giveUp(part.slice(start));
        }
      }),
    );
  }

  /**
   * Fetches `needs` from their groups in parallel. The timeout counts from `progressMs`, the time at which
   * data last arrived or, if none has, at which fetching began.
   */
  async #fetchAll(needs: readonly Need[], progressMs: number, isRetry = false): Promise<void> {
    const isFull = this.#keys.bytes > fetchedBytesMax(this.#deps);
    const allowed = needs.filter(
      ({ kind, shard }) => !this.silent.has(shard) && (!isFull || kind === "shard"),
    );
    await Promise.all(
      byGroup(this.#deps, allowed, ({ shard }) => shard).map((part) =>
        this.#fetchFromGroup(part, progressMs, isRetry),
      ),
    );
  }

  async #fetchFromGroup(needs: readonly Need[], progressMs: number, isRetry: boolean): Promise<void> {
    const { host } = this.#deps;
    const sent = needs.map((need) => this.#keys.orHead(need));
    for (const { shard } of sent) this.shards.add(shard);
    const id = this.#id;
    const body = { shard: sent[0]!.shard, needs: sent };
    const request: ParticipantRequest =
      id instanceof UnlockedView ? { kind: "readKeys", ...body } : { kind: "lockKeys", id, ...body };
    let error: ErrorResponse | undefined;
    // Give each attempt the full timeout. If the time since `progressMs` were deducted, a busy coordinator
    // could use up the timeout itself, and mistake a healthy group for an unavailable one.
    const response = await exchange(
      this.#deps,
      this.#keys.touched === undefined ? request : { ...request, isNoTouch: true },
      this.#silentMs,
      (received) => {
        error = received;
      },
    );
    // A retry would meet the same damage. The lock of a shard reads nothing, and no run may do without it.
    if (error?.error === "INTERNAL" && needs.some(({ kind }) => kind !== "shard"))
      return await this.#isolate(needs, error);
    const { bytes } = this.#keys;
    const rest = response === undefined ? needs : this.#accept(needs, new CborReader(response));
    if (this.#keys.bytes >= bytes + PROGRESS_BYTES) this.onProgress?.();
    if (rest.length === 0) return;
    if (rest.length < needs.length) return await this.#fetchAll(rest, host.runningMs);
    if (host.runningMs - progressMs >= this.#silentMs) return this.#giveUp(rest);
    // A group refuses to lock keys while the previous batch still holds locks there. The old locks are
    // usually gone by the time the refusal arrives, so the first retry is immediate.
    if (isRetry || response === undefined) await pause(this.#deps, RETRY_MS);
    await this.#fetchAll(rest, progressMs, true);
  }

  /** Finds by bisection which of `needs` cause `error`, so that only the steps that use them fail. */
  async #isolate(needs: readonly Need[], error: ErrorResponse): Promise<void> {
    if (needs.length === 1) return this.#keys.addUnreadable(needs[0]!, error);
    const halves = [needs.slice(0, needs.length >> 1), needs.slice(needs.length >> 1)];
    await Promise.all(halves.map((half) => this.#fetchAll(half, this.#deps.host.runningMs)));
  }

  #giveUp(needs: readonly Need[]): void {
    for (const { shard } of needs) {
      this.shards.add(shard);
      this.silent.add(shard);
    }
  }

  /** Stores the keys and pages in a group's response. Returns the items of `needs` that are still missing. */
  #accept(needs: readonly Need[], response: CborReader): readonly Need[] {
    const { work } = this.#deps.host;
    this.timeMs = Math.max(this.timeMs, response.uint());
    if (
      this.#id instanceof UnlockedView &&
      (response.remaining === 0 || !this.#id.accepts(needs, response.uint()))
    ) {
      this.#giveUp(needs);
      return [];
    }
    return needs.filter((need) => {
      work.chargeBytes();
      if (response.remaining === 0 || response.takeNil()) return true;
      const found = FOUND.decode(response);
      const isRoom = found.kind === "room" || found.kind === "overdraft";
      if (isRoom) this.#keys.noteRoom(need, found);
      this.#keys.add(need, isRoom ? FOUND.decode(response) : found);
      return false;
    });
  }
}

/** Returns as many needs from `start` on as fit into one request. */
function requestAt(needs: readonly Need[], start: number): readonly Need[] {
  let end = start;
  for (let bytes = 0; end < Math.min(needs.length, start + NEEDS_MAX) && bytes < KEY_BYTES_MAX; end++) {
    const need = needs[end]!;
    bytes += isKeyNeed(need) ? need.key.length : need.kind === "scan" ? need.start.length : 0;
  }
  return needs.slice(start, end);
}

/**
 * Removes duplicates from a list of things to fetch. Duplicates of a key merge into one item with all their
 * WATCH tokens. Items other than keys keep their order, so that a shard's lock still precedes its scan.
 */
function withoutDuplicates(needs: readonly Need[], work: Work): Need[] {
  const keys = new KeyMap<KeyNeed>();
  const others = new Map<string, Need>();
  /**
   * The arrays of WATCH tokens that were created here, and so may be modified. The caller's arrays may not.
   */
  const copies = new Set<readonly string[]>();
  for (const need of needs) {
    work.chargeBytes();
    if (!isKeyNeed(need)) {
      if (!others.has(nameOf(need))) others.set(nameOf(need), need);
      continue;
    }
    const known = keys.set(need);
    if (known === undefined) continue;
    const tokens = copies.has(known.tokens) ? (known.tokens as string[]) : [...known.tokens];
    tokens.push(...need.tokens);
    copies.add(tokens);
    keys.set({ ...(need.kind === "key" ? need : known), tokens });
  }
  return [...keys.values(), ...others.values()];
}
