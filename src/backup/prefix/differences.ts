/**
 * Finds the live keys that a restore would change. Collections may be larger than memory, and their members
 * come in any order, so the comparison uses a fingerprint of each key.
 */
import { formatId } from "../../data/stream/id.ts";
import { concatBytes, equalBytes, utf8 } from "../../lib/bytes.ts";
import { Vanished } from "../../migration/export/read-collection.ts";
import { type KeyspaceReading, readKeys } from "../../migration/export/read-keys.ts";
import { AllFieldsExpired, withLiveFields } from "../../migration/import/live-fields.ts";
import { type Collection, type KeyItem, Refusal } from "../../migration/items.ts";
import { checkpoints } from "../../migration/job.ts";
import { Refusals } from "../../migration/refusals.ts";
import { isRejection } from "../../migration/retries.ts";
import { type ElementOf, scoreText } from "../../migration/values.ts";
import type { FilterChunk, RdbStreamState } from "../../redis/rdb/value.ts";
import type { ScratchMap } from "./scratch-file.ts";

export interface Differences {
  /** The keys whose type, content or deadlines differ from the backup, or that could not be read. */
  readonly count: number;
  /** The first of those that were read. */
  readonly sample: readonly Uint8Array[];
}

export const NO_DIFFERENCES: Differences = { count: 0, sample: [] };

const SAMPLE_KEYS = 5;
/** Precedes each key in the map, because a key may be empty. */
const MARK = Uint8Array.of(0);

/** `existing`: how many of the saved keys the cluster has. `fingerprints` must be empty. */
export async function findDifferences(
  live: Omit<KeyspaceReading, "refusals">,
  saved: Iterable<Iterable<KeyItem>> | AsyncIterable<Iterable<KeyItem>>,
  existing: number,
  fingerprints: ScratchMap,
): Promise<Differences> {
  const { job } = live;
  const checkpoint = checkpoints(job);
  const nowMs = job.env.clock.wallMs();
  for await (const itemPage of saved) {
    for (const item of itemPage) {
      const fingerprint = await fingerprintOf(item, nowMs, checkpoint);
      if (fingerprint !== undefined) fingerprints.put(concatBytes([MARK, item.key]), fingerprint);
    }
  }
  const sample: Uint8Array[] = [];
  let [equal, different] = [0, 0];
  // A key that cannot be read is still restored, so it must not be reported as skipped.
  const refusals = new Refusals({ ...job, warn: () => {} });
  try {
    for await (const page of readKeys({ ...live, refusals })) {
      for (const item of page) {
        const wanted = fingerprints.get(concatBytes([MARK, item.key]))?.value;
        if (wanted === undefined) continue;
        const found = await fingerprintOf(item, nowMs, checkpoint);
        if (found !== undefined && equalBytes(found, wanted)) equal++;
        else if (different++ < SAMPLE_KEYS) sample.push(new Uint8Array(item.key));
      }
    }
  } catch (error) {
    if (!isRejection(error)) throw error;
    job.warn(`cannot read the existing keys, so they count as different: ${error.message}`);
  }
  if (refusals.count > 0) job.warn("cannot read some existing keys, so they count as different");
  return { count: Math.max(different, existing - equal), sample };
}

type Part = Uint8Array | string | number | undefined;

/** `undefined`: the key has expired, or cannot be read to its end. */
async function fingerprintOf(
  { value, expiresAtMs, siblings = [] }: KeyItem,
  nowMs: number,
  checkpoint: () => Promise<void> | undefined,
): Promise<Uint8Array | undefined> {
  await checkpoint();
  if (expiresAtMs !== undefined && expiresAtMs <= nowMs) return undefined;
  // A sum does not depend on the order of its terms.
  const sum = BigUint64Array.of(hashOf(["deadline", expiresAtMs]));
  const add = (parts: readonly Part[]): void => {
    sum[0]! += hashOf(parts);
  };
  if (value.type === "string") {
    for (const bytes of [value.bytes, ...siblings]) add(["string", bytes]);
    return new Uint8Array(sum.buffer);
  }
  let last: Collection | undefined;
  let index = 0;
  try {
    for await (last of withLiveFields(value, nowMs)) {
      for (const element of last.elements) {
        if ("data" in element) sum[0]! += sumOfChunk(element);
        else add([last.type, last.type === "list" ? index++ : undefined, ...partsOfElement(element)]);
        const turn = checkpoint();
        if (turn !== undefined) await turn;
      }
    }
  } catch (error) {
    const isOfKey = [AllFieldsExpired, Vanished, Refusal].some((kind) => error instanceof kind);
    if (isOfKey || isRejection(error)) return undefined;
    throw error;
  }
  if (last?.type === "stream") for (const parts of partsOfState(last.state())) add(parts);
  return new Uint8Array(sum.buffer);
}

/**
 * DUMP and BF.SCANDUMP cut a filter at different places, and leave out different zeros. So each byte is a
 * term of its own, with a weight that depends on its position.
 */
function sumOfChunk({ iterator, data }: FilterChunk): bigint {
  // With weights of 24 bits, the sum of a chunk of 1 MiB is exact.
  let sum = 0;
  for (let at = 0, position = iterator - data.length; at < data.length; at++, position++) {
    const mixed = Math.imul(position, 0x9e3779b1);
    sum += data[at]! * ((Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 8) | 1);
  }
  return BigInt(sum);
}

function partsOfElement(element: Exclude<ElementOf<Collection>, FilterChunk>): readonly Part[] {
  if (element instanceof Uint8Array) return [element];
  if ("member" in element) return [element.member, scoreText(element.score)];
  return "fields" in element
    ? [formatId(element.id), ...element.fields]
    : [element[0], element[1], element[2]];
}

/** Leaves out the times of consumers and deliveries, which a node reports only approximately. */
function* partsOfState({ lastId, groups }: RdbStreamState): Generator<readonly Part[], void> {
  yield ["last", formatId(lastId)];
  for (const group of groups) {
    yield ["group", group.name, formatId(group.lastId)];
    for (const { name, pending } of group.consumers) {
      yield ["consumer", group.name, name];
      for (const { id, deliveries } of pending) yield ["pending", group.name, name, formatId(id), deliveries];
    }
  }
}

function hashOf(parts: readonly Part[]): bigint {
  let hash = 0n;
  for (const part of parts) hash = Bun.hash.wyhash(part instanceof Uint8Array ? part : utf8(`${part}`), hash);
  return hash;
}
