/**
 * Keeps a random sample of the requests that this node's clients have sent in the last minute. `node-busiest.ts` computes the busiest
 * keys and commands from it. A connection asks `isDue` for each request, which costs one decrement, and only then calls `record`.
 *
 * Each request is sampled with the probability 1 / `interval`, so a sample stands for `interval` requests. The distance to the next
 * sample is random, because a fixed one would always meet the same command of a client's loop. The interval follows the load, so that
 * a busy node takes about as many samples as a quiet one. That bounds both the CPU time and the memory.
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { ClientProtocolName } from "../../health/busiest.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { xxh32 } from "../../lib/hash.ts";
import type { Random } from "../../lib/prng.ts";

export interface Sample {
  readonly atMs: number;
  readonly protocol: ClientProtocolName;
  readonly command: string;
  readonly keyspace: KeyspaceId | undefined;
  readonly keys: readonly SampledKey[];
  /** The sample has one in this many of the request's keys. */
  readonly stride: number;
  /** The number of requests that the sample stands for. A connection sets it to 0 to withdraw the sample. */
  weight: number;
}

export interface SampledKey {
  /** The first `KEY_BYTES_MAX` bytes, as `nameOfBytes` returns them. */
  readonly name: string;
  /** Set if the key is longer. */
  readonly hash: number | undefined;
}

const WINDOW_MS = 60_000;
/** The interval doubles whenever this many keys were sampled within one second. A request without keys counts as one. */
const KEYS_PER_SECOND = 64;
const KEYS_PER_SAMPLE_MAX = 16;
const KEY_BYTES_MAX = 512;

export class RequestSampler {
  readonly #random: Random;
  /** Oldest first. */
  readonly #samples: Sample[] = [];
  #interval = 1;
  #countdown = 1;
  #secondStartedMs: number;
  #keysInSecond = 0;
  #keysUntilDoubling = KEYS_PER_SECOND;

  /** `random` must not be the node's own source: drawing from that would change the runs of the simulator. */
  constructor(random: Random, nowMs: number) {
    this.#random = random;
    this.#secondStartedMs = nowMs;
  }

  get samples(): readonly Sample[] {
    return this.#samples;
  }

  /** Whether to record the current request. */
  isDue(): boolean {
    if (--this.#countdown > 0) return false;
    this.#drawCountdown();
    return true;
  }

  /** `keys` are borrowed. */
  record(
    protocol: ClientProtocolName,
    command: string,
    keyspace: KeyspaceId | undefined,
    keys: readonly Uint8Array[],
  ): Sample {
    const stride = Math.ceil(keys.length / KEYS_PER_SAMPLE_MAX) || 1;
    const kept: SampledKey[] = [];
    for (let at = this.#random.below(stride); at < keys.length; at += stride) kept.push(copyOf(keys[at]!));
    const atMs = this.#secondStartedMs;
    const sample = { atMs, protocol, command, keyspace, keys: kept, stride, weight: this.#interval };
    this.#samples.push(sample);
    this.#keysInSecond += kept.length || 1;
    if (this.#keysInSecond >= this.#keysUntilDoubling) {
      this.#keysUntilDoubling += KEYS_PER_SECOND;
      this.#interval *= 2;
      this.#drawCountdown();
    }
    return sample;
  }

  /** To be called several times a second, with the monotonic clock. */
  tick(nowMs: number): void {
    if (nowMs - this.#secondStartedMs < 1000) return;
    // The interval is halved at most once a second. Otherwise each of many short bursts would begin by sampling every request.
    if (this.#interval > 1 && this.#keysInSecond < KEYS_PER_SECOND / 3) {
      this.#interval /= 2;
      this.#drawCountdown();
    }
    this.#secondStartedMs = nowMs;
    this.#keysInSecond = 0;
    this.#keysUntilDoubling = KEYS_PER_SECOND;
    const firstKept = this.#samples.findIndex(({ atMs }) => nowMs - atMs < WINDOW_MS);
    this.#samples.splice(0, firstKept < 0 ? this.#samples.length : firstKept);
  }

  /** The geometric distribution has no memory, so drawing again after a change of the interval favors no request. */
  #drawCountdown(): void {
    const skipped = Math.log1p(-this.#random.float()) / Math.log1p(-1 / this.#interval);
    this.#countdown = (1 + skipped) | 0;
  }
}

function copyOf(key: Uint8Array): SampledKey {
  if (key.length <= KEY_BYTES_MAX) return { name: nameOfBytes(key), hash: undefined };
  return { name: nameOfBytes(key.subarray(0, KEY_BYTES_MAX)), hash: xxh32(key) };
}
