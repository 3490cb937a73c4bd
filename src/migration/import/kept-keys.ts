/** An import keeps a key that exists already. That is an omission only if the source has another value. */
import { FlotillaError } from "../../client/errors.ts";
import { type Aspect, type Content, DEADLINE_MS_MAX, differenceOf } from "../difference.ts";
import { readCollection, Vanished } from "../export/read-collection.ts";
import type { Collection, KeyItem, Value } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import { refusalOf } from "../mirror/compare.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import type { Destination } from "./destinations.ts";

/** A key of the source whose value has not been read yet, or can be read again. */
export interface SourceKey {
  readonly item: KeyItem;
  readonly type: string;
  readonly value: Value | Uint8Array;
}

/**
 * Compares `key` with the cluster's key, or with `earlier`, which has the same name and is written instead.
 */
export async function checkKeptKey(
  job: Job,
  destination: Destination,
  key: SourceKey,
  earlier?: SourceKey,
): Promise<void> {
  const { item } = key;
  const subject = { keyspace: destination.name, key: item.key, line: item.line };
  try {
    const aspect = await differenceFrom(job, key, async () =>
      earlier === undefined ? readKey(job, destination, key) : contentOf(earlier),
    );
    if (aspect !== undefined)
      job.omissions.add("existing", subject, `the existing key differs in its ${aspect}`);
  } catch (error) {
    job.omissions.add(
      "unchecked",
      subject,
      `the key exists, and cannot be compared: ${refusalOf(error).message}`,
    );
  }
}

async function differenceFrom(
  job: Job,
  key: SourceKey,
  read: () => Promise<Content | undefined>,
): Promise<Aspect | undefined> {
  const { deadlineKind } = key.item;
  const comparison = {
    clock: job.env.clock,
    hasExactDeadlines: deadlineKind === undefined,
    key: key.item.key,
    checkpoint: checkpoints(job),
  };
  try {
    const kept = await read();
    let wanted = contentOf(key);
    // An earlier import has counted the same time to live from an earlier moment.
    if (deadlineKind === "fromNow" && kept?.expiresAtMs !== undefined && wanted.expiresAtMs !== undefined)
      wanted = { ...wanted, expiresAtMs: Math.min(kept.expiresAtMs, wanted.expiresAtMs) };
    return await differenceOf(wanted, kept, comparison);
  } catch (error) {
    if (error instanceof FlotillaError && error.code === "WRONG_TYPE") return "type";
    if (error instanceof Vanished) return "existence";
    throw error;
  }
}

function contentOf({ item: { expiresAtMs, siblings }, value }: SourceKey): Content {
  return {
    value: value instanceof Uint8Array ? { type: "string", bytes: value } : value,
    expiresAtMs: expiresAtMs && Math.min(expiresAtMs, DEADLINE_MS_MAX),
    siblings,
  };
}

async function readKey(job: Job, destination: Destination, key: SourceKey): Promise<Content | undefined> {
  const [found, deadlineMs] = (await settled<unknown>([
    readValue(job, destination, key),
    retrying(job, () => destination.client!.expiresAt(key.item.key)),
  ])) as [Omit<Content, "expiresAtMs"> | undefined, number | undefined];
  if (found === undefined || deadlineMs === undefined) return undefined;
  return {
    ...found,
    expiresAtMs: Number.isFinite(deadlineMs) ? Math.min(deadlineMs, DEADLINE_MS_MAX) : undefined,
  };
}

async function readValue(
  job: Job,
  { client, conflicts }: Destination,
  { item: { key }, type }: SourceKey,
): Promise<Omit<Content, "expiresAtMs"> | undefined> {
  if (type !== "string") {
    // Without the permission to ask, the size counts as unknown, and DUMP is tried first.
    const size = await retrying(job, () => client!.command<number | null>(["MEMORY", "USAGE", key])).catch(
      (error) => {
        if (!isRejection(error)) throw error;
      },
    );
    const value = await readCollection(job, client!, key, type as Collection["type"], size ?? 0);
    return value && { value };
  }
  if (conflicts !== "siblings") {
    const bytes = await retrying(job, () => client!.get(key));
    return bytes && { value: { type: "string", bytes } };
  }
  const [bytes, ...siblings] = (await retrying(job, () => client!.getSiblings(key))).values;
  return bytes && { value: { type: "string", bytes }, siblings: siblings.length > 0 ? siblings : undefined };
}
