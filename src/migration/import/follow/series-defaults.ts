/**
 * Redis propagates the commands of time series without the settings that they take from its configuration.
 */
import type { RedisLink } from "../redis/redis-link.ts";
import { fieldOf, textOf } from "../redis/redis-server.ts";
import type { Write } from "./units.ts";

/** The values with which Redis behaves like the target. */
const DEFAULTS = {
  "ts-compaction-policy": /^$/,
  "ts-duplicate-policy": /^block$/i,
  "ts-retention-policy": /^0$/,
  "ts-ignore-max-time-diff": /^0$/,
  "ts-ignore-max-val-diff": /^0(\.0*)?$/,
};

/** Also `false` if the source denies CONFIG GET, or predates Redis 8. */
export async function hasSeriesDefaults(link: RedisLink): Promise<boolean> {
  const reply = await link.call("CONFIG", "GET", "ts-*");
  if (!Array.isArray(reply)) return false;
  return Object.entries(DEFAULTS).every(([name, own]) =>
    own.test(textOf(link, fieldOf(link, reply, name) ?? "?")),
  );
}

/** Like `possibleDifference`, for a source that may have other defaults. */
export function possibleSettings({ name }: Write): string | undefined {
  return /^TS\.(CREATE|ADD|INCRBY|DECRBY)$/.test(name)
    ? "may create a time series, and the source's ts-* settings are unknown or not the defaults. The copy may have another retention or duplicate policy, and lack compaction rules; compare TS.INFO in both servers"
    : undefined;
}
