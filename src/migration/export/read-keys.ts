/** Reads the current keys of one keyspace with their values and deadlines, one key after another. */
import type { KeyValue } from "../../../protocol/messages.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { KeyItem, Value } from "../items.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import { DUMPED_BYTES_MAX, readCollection } from "./read-collection.ts";
import { type ScannedKeys, scanPages } from "./scan-pages.ts";

export interface KeyspaceReading extends ScannedKeys {
  /** The name in the items and in omissions. */
  readonly keyspace: string;
}

const PAGE_KEYS = 2048;
const PAGE_BYTES = 4 * 1024 * 1024;
/** A key may have 16 MiB of siblings. */
const SIBLINGS_PAGE_KEYS = 64;

/** The keys, a page at a time. */
export async function* readKeys(reading: KeyspaceReading): AsyncGenerator<KeyItem[], void> {
  const pageKeys = hasSiblings(reading) ? SIBLINGS_PAGE_KEYS : PAGE_KEYS;
  for await (const page of scanPages(reading, pageKeys)) {
    const sizes = await settled(page.map((entry) => (entry.type === undefined ? 0 : sizeOf(reading, entry))));
    for (let from = 0, to = 0; from < page.length; from = to) {
      for (let bytes = 0; to < page.length && bytes < PAGE_BYTES; to++)
        bytes += Math.min(sizes[to]!, DUMPED_BYTES_MAX);
      const items = page.slice(from, to).map((entry, at) =>
        itemOf(reading, entry, sizes[from + at]!).catch((error) => {
          return void reading.job.omissions.addError({ keyspace: reading.keyspace, key: entry.key }, error);
        }),
      );
      yield (await settled(items)).filter((item) => item !== undefined);
    }
    reading.job.progress.advance(page.length);
  }
}

/** Without the permission to ask, every collection counts as large. */
async function sizeOf({ job, client }: KeyspaceReading, { key, type }: KeyValue): Promise<number> {
  // The payload of a filter has the zeros that are not stored.
  const command = type === "bloom" ? ["BF.INFO", key, "SIZE"] : ["MEMORY", "USAGE", key];
  try {
    const reply = await retrying(job, () => client.command<{ Size: number } | number | null>(command));
    return typeof reply === "number" ? reply : (reply?.Size ?? 0);
  } catch (error) {
    if (!isRejection(error)) throw error;
    return DUMPED_BYTES_MAX + 1;
  }
}

/** `undefined`: the key no longer exists. */
async function itemOf(
  reading: KeyspaceReading,
  entry: KeyValue,
  bytes: number,
): Promise<KeyItem | undefined> {
  const { job, client, keyspace } = reading;
  const { key, type } = entry;
  const value: Value | undefined =
    type === undefined
      ? { type: "string", bytes: entry.value }
      : await readCollection(job, client, key, type, bytes);
  const deadline = await retrying(job, () => client.expiresAt(key));
  if (value === undefined || deadline === undefined) return undefined;
  const item: KeyItem = {
    kind: "key",
    keyspace,
    key,
    value,
    expiresAtMs: Number.isFinite(deadline) ? deadline : undefined,
  };
  if (!hasSiblings(reading)) return item;
  const siblings = [...(await retrying(job, () => client.getSiblings(key))).values];
  const newest = siblings.findIndex((other) => equalBytes(other, entry.value));
  if (newest >= 0) siblings.splice(newest, 1);
  return siblings.length === 0 ? item : { ...item, siblings };
}

const hasSiblings = ({ settings }: KeyspaceReading): boolean => settings?.quorum?.conflicts === "siblings";
