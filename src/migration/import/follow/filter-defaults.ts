/**
 * Redis propagates the commands of Bloom filters without the settings that they take from its configuration.
 * With other settings, a filter of the copy could be full where that of the source still takes items.
 */
import { DEFAULT_SETTINGS } from "../../../data/bloom/layout.ts";
import type { RedisLink } from "../redis/redis-link.ts";
import { fieldOf, textOf } from "../redis/redis-server.ts";
import { upper, type Words, type Write, wordsOf } from "./units.ts";

/** For each setting of Redis: the option of BF.INSERT, and its default in the target. */
const SETTINGS = [
  ["bf-initial-size", "CAPACITY", DEFAULT_SETTINGS.capacity],
  ["bf-error-rate", "ERROR", DEFAULT_SETTINGS.errorRate],
  ["bf-expansion-factor", "EXPANSION", DEFAULT_SETTINGS.expansion],
] as const;

/**
 * The source's settings that differ from those of the target, by their option. `undefined`: the source denies
 * CONFIG GET, or predates Redis 8.
 */
export type FilterDefaults = ReadonlyMap<string, string> | undefined;

export async function filterDefaultsOf(link: RedisLink): Promise<FilterDefaults> {
  const reply = await link.call("CONFIG", "GET", "bf-*");
  if (!Array.isArray(reply) || reply.length === 0) return undefined;
  const defaults = new Map<string, string>();
  for (const [name, option, own] of SETTINGS) {
    const value = textOf(link, fieldOf(link, reply, name) ?? `${own}`);
    if (Number(value) !== own) defaults.set(option, value);
  }
  return defaults;
}

/** A text that is equal for all defaults with which the import creates the same filters. */
export function encodeFilterDefaults(defaults: FilterDefaults): string {
  return Array.from(defaults ?? [], ([option, value]) => `${option} ${Number(value)}`).join(" ");
}

/** Redis does not propagate a change of its settings, so the import cannot tell which filters it affects. */
export const CHANGED_DEFAULTS =
  "the source's bf-* settings have changed or become unreadable since the import began, or differ between its primaries. Filters that were created during the import may have other sizes in the copy, and may lack items; compare BF.INFO in both servers";

/** Adds the settings to a command that may create a filter. The command's own options take precedence. */
export function withFilterDefaults(args: Words, defaults: FilterDefaults): Words {
  if (defaults === undefined || defaults.size === 0) return args;
  const name = upper(args[0]);
  const expansion = defaults.get("EXPANSION");
  if (name === "BF.RESERVE" && args.length === 4 && expansion !== undefined)
    return args.concat(wordsOf("EXPANSION", expansion));
  if (!["BF.ADD", "BF.MADD", "BF.INSERT"].includes(name)) return args;
  const head = wordsOf("BF.INSERT", args[1]!, ...[...defaults].flat());
  // With this setting, Redis ignores the option EXPANSION.
  if (expansion === "0") head.push(...wordsOf("NONSCALING"));
  return head.concat(name === "BF.INSERT" ? [] : wordsOf("ITEMS"), args.slice(2));
}

/**
 * Like `possibleDifference`, for a filter that does not scale and may take its size from unknown settings.
 */
export function possibleLoss({ name, args }: Write, defaults: FilterDefaults): string | undefined {
  if (defaults !== undefined || name !== "BF.INSERT") return undefined;
  // As in Redis, the first letters of an option identify it.
  let options = "";
  for (let at = 2; at < args.length && !upper(args[at]).startsWith("I"); at++)
    options += ` ${upper(args[at])}`;
  const isScaling = !/ N(?!\SC)| E(?!R)\S* 0\b/.test(options);
  if (isScaling || (options.includes(" C") && options.includes(" ER"))) return undefined;
  return "may create a filter that does not scale, and the import cannot read the source's settings for it. Unless bf-initial-size and bf-error-rate have their defaults, the copy may lack items; compare BF.INFO in both servers";
}
