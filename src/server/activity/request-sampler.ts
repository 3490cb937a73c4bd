/**
 * Keeps a random sample of the requests that this node's clients have sent in the last minute.
 * `node-busiest.ts` computes the busiest keys and commands from the sample. A connection asks `isDue` for
 * each request, which costs one decrement, and calls `record` only if the answer is `true`.
 *
 * Each request is sampled with the probability 1 / `interval`, so a sample stands for `interval` requests.
 * The distance to the next sample is random, because a fixed distance could always hit the same command of a
 * client's loop. The interval follows the load, so that even the busiest node samples only a few dozen keys a
 * second. That bounds both the CPU time and the memory.
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { slotOf } from "../../../protocol/slots.ts";
import type { ClientProtocolName } from "../../health/busiest.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { xxh32 } from "../../lib/hash.ts";
import type { Random } from "../../lib/prng.ts";

export interface Sample {
  readonly atMs: number;
  readonly protocol: ClientProtocolName;
  /** The `host:port` of a Redis connection, and otherwise empty. */
  readonly client: string;
  readonly command: string;
  readonly keyspace: KeyspaceId | undefined;
  readonly keys: readonly SampledKey[];
  /** `keys` holds every n-th key of the request, where n is `stride`. */
  readonly stride: number;
  /** The number of requests that the sample stands for. Set to 0 if the request is redirected or denied. */
  weight: number;
  /**
   * The slots of `keys`, those of the request's MULTI block, and those of the commands pipelined behind it.
   */
  readonly slots: SlotSpan | undefined;
  blockSlots?: SlotSpan | undefined;
  pipelineSlots?: SlotSpan | undefined;
}

/** The lowest and the highest hash slot of some keys. */
export interface SlotSpan {
  readonly low: number;
  readonly high: number;
}

export interface SampledKey {
  /** The key as a Latin-1 string, truncated to `KEY_BYTES_MAX` bytes. */
  readonly name: string;
  /** The hash of the whole key, if `name` is truncated. */
  readonly hash: number | undefined;
}

export const WINDOW_MS = 60_000;
/**
 * A budget of credits controls the sampling rate. A sample costs one credit per key, and at least one. When
 * the credits run out, the rate is halved. When they reach `CREDIT_MAX`, the rate is doubled. In both cases,
 * the credits restart at half of `CREDIT_MAX`.
 */
const CREDIT_MAX = 128;
/**
 * Each second, the sampler earns `CREDIT_PER_SECOND_MIN + interval` credits, up to the maximum. A quiet node
 * has a small `interval`, so it earns few credits, and sampling stays a small share of its CPU time.
 */
const CREDIT_PER_SECOND_MIN = 4;
const CREDIT_PER_SECOND_MAX = 64;
const KEYS_PER_SAMPLE_MAX = 16;
const KEY_BYTES_MAX = 512;

export class RequestSampler {
  readonly #random: Random;
  /** Oldest first. */
  readonly #samples: Sample[] = [];
  #interval = 1;
  #countdown = 1;
  #secondStartedMs: number;
  #credit = CREDIT_MAX;

  /** The sampler needs its own `random`, so that sampling does not change the course of a simulation. */
  constructor(random: Random, nowMs: number) {
    this.#random = random;
    this.#secondStartedMs = nowMs;
  }

  get samples(): readonly Sample[] {
    return this.#samples;
  }

  isDue(): boolean {
    if (--this.#countdown > 0) return false;
    this.#drawCountdown();
    return true;
  }

  /** Adds a request to the sample. The keys are copied, so the caller may reuse their memory. */
  record(
    protocol: ClientProtocolName,
    command: string,
    keyspace: KeyspaceId | undefined,
    keys: readonly Uint8Array[],
    client = "",
  ): Sample {
    const stride = Math.ceil(keys.length / KEYS_PER_SAMPLE_MAX) || 1;
    const kept: SampledKey[] = [];
    for (let at = this.#random.below(stride); at < keys.length; at += stride) kept.push(copyOf(keys[at]!));
    const atMs = this.#secondStartedMs;
    const sample = {
      atMs,
      protocol,
      client,
      command,
      keyspace,
      keys: kept,
      stride,
      weight: this.#interval,
      slots: slotSpanOf(keys),
    };
    this.#samples.push(sample);
    this.#credit -= kept.length || 1;
    if (this.#credit <= 0) this.#changeInterval(2 * this.#interval);
    return sample;
  }

  /** To be called several times a second, with the monotonic clock. */
  tick(nowMs: number): void {
    if (nowMs - this.#secondStartedMs < 1000) return;
    this.#secondStartedMs = nowMs;
    const earned = Math.min(CREDIT_PER_SECOND_MIN + this.#interval, CREDIT_PER_SECOND_MAX);
    this.#credit = Math.min(this.#credit + earned, CREDIT_MAX);
    if (this.#credit === CREDIT_MAX && this.#interval > 1) this.#changeInterval(this.#interval / 2);
    const firstKept = this.#samples.findIndex(({ atMs }) => nowMs - atMs < WINDOW_MS);
    this.#samples.splice(0, firstKept < 0 ? this.#samples.length : firstKept);
  }

  #changeInterval(interval: number): void {
    this.#interval = interval;
    this.#credit = CREDIT_MAX / 2;
    this.#drawCountdown();
  }

  /**
   * Draws the number of requests until the next sample. The distribution is geometric, and so memoryless:
   * drawing again after a change of the interval does not bias the sample.
   */
  #drawCountdown(): void {
    const skipped = Math.log1p(-this.#random.float()) / Math.log1p(-1 / this.#interval);
    this.#countdown = (1 + skipped) | 0;
  }
}

/** Of a long list of keys, only some count. */
export function slotSpanOf(...lists: readonly (readonly Uint8Array[])[]): SlotSpan | undefined {
  const slots: number[] = [];
  for (const keys of lists) {
    const stride = Math.ceil(keys.length / KEYS_PER_SAMPLE_MAX);
    for (let at = 0; at < keys.length; at += stride) slots.push(slotOf(keys[at]!));
  }
  return slots.length === 0 ? undefined : { low: Math.min(...slots), high: Math.max(...slots) };
}

function copyOf(key: Uint8Array): SampledKey {
  if (key.length <= KEY_BYTES_MAX) return { name: nameOfBytes(key), hash: undefined };
  return { name: nameOfBytes(key.subarray(0, KEY_BYTES_MAX)), hash: xxh32(key) };
}
