/** The options that set the size limit of a keyspace, and the warnings about them. */

import type { KeyspaceUsage } from "../../../protocol/client/keyspace-usage.ts";
import { type SizeLimit, WHEN_FULL } from "../../../protocol/client/keyspaces.ts";
import { sumUsage } from "../../../protocol/client/usage-sums.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { bytes } from "../../health/figures.ts";
import { marked, unevenNote } from "../../health/keyspace-sizes.ts";
import { counted } from "../../lib/counted.ts";
import { SIZE_UNITS } from "../../lib/size-units.ts";
import { type JobContext, type Options, UsageError } from "../command.ts";
import { quoteIfNeeded } from "../quoting.ts";
import { bytesOf, doubtAboutPoint, textOf } from "./arguments.ts";

/** What the options change. `bytes` of 0 removes the limit. */
export type LimitChange = Partial<SizeLimit>;

const UNITS = new Map(Object.entries({ ...SIZE_UNITS, t: 1000 ** 4, tb: 1024 ** 4 }));
/** A smaller limit is more likely a missing unit. */
const BYTES_MIN = 1024;
/** A smaller number without a unit is probably meant in megabytes. */
const UNITLESS_BYTES_MIN = 1_000_000;

/** `undefined`: the options set no limit. */
export function limitChangeOf(options: Options): LimitChange | undefined {
  const size = bytesOf(options.maxSize);
  const policy = bytesOf(options.whenFull);
  if (size === undefined && policy === undefined) return undefined;
  const whenFull = WHEN_FULL.find((known) => known === textOf(policy)?.trim().toLowerCase());
  if (policy !== undefined && whenFull === undefined)
    throw new UsageError(`--when-full is ${quoteIfNeeded(policy)}: it must be ${WHEN_FULL.join(", ")}.`);
  const count = size && parseSize(size);
  if (count === 0 && whenFull !== undefined) throw new UsageError("--max-size none takes no --when-full.");
  return { ...(count !== undefined && { bytes: count }), ...(whenFull && { whenFull }) };
}

function parseSize(given: Uint8Array): number {
  const text = textOf(given)!.trim().toLowerCase();
  if (text === "none") return 0;
  const [, number, unit = "?"] = /^(\d{1,16}(?:\.\d*)?|\.\d+)\s*([a-z]*)$/.exec(text) ?? [];
  const count = Math.round(Number(number) * (UNITS.get(unit.replace(/^([kmgt])ib?$/, "$1b")) ?? Number.NaN));
  if (Number.isSafeInteger(count) && count >= BYTES_MIN) return count;
  const wanted = count < BYTES_MIN ? "at least 1kb, or none" : "a size such as 512mb, 2GiB or 1.5g, or none";
  throw new UsageError(`--max-size is ${quoteIfNeeded(given)}: it must be ${wanted}.`);
}

/** The sizes of the keyspaces; none if the user may not see them. */
export async function usageOrNone(client: Client, needsEstimates = true): Promise<readonly KeyspaceUsage[]> {
  try {
    return needsEstimates ? await client.keyspaceUsage() : sumUsage(await client.status());
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return [];
  }
}

/** A warning if `--max-size`, which was read as `size`, is probably meant to be much larger. */
export function doubtAboutSize({ maxSize }: Options, size: number): string | undefined {
  const typed = bytesOf(maxSize);
  if (size < UNITLESS_BYTES_MIN && /^[\d.\s]+$/.test(textOf(typed) ?? ""))
    return `--max-size ${textOf(typed)} has no unit, so it means ${bytes(size)}`;
  return doubtAboutPoint(typed, bytes(size));
}

/** A warning if the limit affects the keyspace at once. */
export async function effectOfLimit(
  client: Client,
  name: string,
  limit: SizeLimit,
): Promise<string | undefined> {
  // DBSIZE starts exact counters. Without the permission for it, the estimate must do.
  await (await client.keyspace(name)).command(["DBSIZE"]).catch(() => undefined);
  const usage = (await usageOrNone(client)).find((usage) => usage.name === name);
  return limit.whenFull === "refuse" ? refusalOf(usage, limit) : evictionOf(name, usage, limit);
}

function refusalOf(usage: KeyspaceUsage | undefined, limit: SizeLimit): string | undefined {
  if (usage === undefined || usage.peakBytes < limit.bytes) return undefined;
  return `${usage.name} holds ${marked(usage, bytes(usage.bytes))} and is above the limit of ${bytes(limit.bytes)}${unevenNote(usage)}, so it will refuse writes at once`;
}

function evictionOf(name: string, usage: KeyspaceUsage | undefined, limit: SizeLimit): string | undefined {
  if (usage === undefined)
    return `cannot read the size of ${name}, which needs the permission info, so keys may be evicted at once`;
  if (usage.peakBytes >= limit.bytes) return lossOf(usage, limit);
  return usage.isEstimate
    ? `the size of ${name} is not known exactly, so keys may be evicted at once`
    : undefined;
}

function lossOf(usage: KeyspaceUsage, { bytes: limit, whenFull }: SizeLimit): string {
  // With uneven groups, the fullest one loses the largest share.
  const share = 1 - limit / usage.peakBytes;
  const note = unevenNote(usage);
  const cause = note === "" ? `holds ${marked(usage, bytes(usage.bytes))}` : `is above that limit${note}`;
  const amount = `${bytes(usage.bytes * share)} in ${counted(Math.ceil(usage.keys * share), "key")}`;
  return `${usage.name} ${cause}, so ${whenFull === "evict" && note === "" ? "about" : "up to"} ${amount} would be evicted`;
}

/**
 * Runs a job that loads data, and then warns of the keyspaces that are above their limits or have evicted
 * keys meanwhile. Evictions are omissions, because the loaded keys may be among them.
 */
export async function withLimitWarnings<Result>(
  { warn, omissions }: Pick<JobContext, "warn" | "omissions">,
  client: Client,
  load: () => Promise<Result>,
): Promise<Result> {
  const before = new Map((await usageOrNone(client, false)).map((usage) => [usage.name, usage]));
  try {
    return await load();
  } finally {
    for (const usage of await usageOrNone(client, false)) {
      const { name, limit, peakBytes, evictedKeys, bytes: size } = usage;
      const earlier = before.get(name);
      const evicted = evictedKeys - (earlier?.evictedKeys ?? 0);
      if (limit === undefined || (evicted <= 0 && (peakBytes < limit.bytes || size === earlier?.bytes)))
        continue;
      const excess = `exceeds its limit of ${bytes(limit.bytes)}${unevenNote(usage)}`;
      if (limit.whenFull === "refuse")
        warn(`warning: the data of keyspace ${name} ${excess}, so it refuses writes`);
      else
        omissions.add(
          "skipped",
          { keyspace: name, isPart: true },
          `the data ${excess}, so it evicts keys${evicted > 0 ? `, ${evicted} so far` : ""}`,
        );
    }
  }
}
