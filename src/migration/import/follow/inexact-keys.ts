/**
 * The cut-over compares the keys of `INEXACT_TYPES`, and copies those again that differ. The stream lacks
 * some VADD commands, so only the source's count of them tells that it is quiet.
 */
import { KEY_TYPE_ROWS } from "../../../../protocol/key-types.ts";
import { Refusal } from "../../items.ts";
import type { Job } from "../../job.ts";
import { callCountsOf } from "../../mirror/channel.ts";
import { compareFound, comparisonOf } from "../../mirror/compare.ts";
import type { RedisStore } from "../../mirror/redis-store.ts";
import { hasIncludedName } from "../../mirror/selection.ts";
import type { Store } from "../../mirror/store.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import type { InexactType } from "./inexact-types.ts";
import { type Unit, unitOfValue, wordsOf } from "./units.ts";
import { commandsOfValue } from "./value-commands.ts";

const UNITS_PER_ROUND = 64;

/** Changes when a primary runs VADD. */
export async function countAdditions({ channels }: RedisStore): Promise<string> {
  const texts = await Promise.all(channels.map((channel) => channel.info("commandstats")));
  return texts.map((text) => callCountsOf(text).get("vadd")).join();
}

/** The copy must have caught up. An interrupted call leaves a part of a key, which the next call replaces. */
export async function correctKeys(
  job: Job,
  type: InexactType,
  redis: RedisStore,
  cluster: Store,
  apply: (units: readonly Unit[]) => Promise<void>,
): Promise<void> {
  const comparison = { ...comparisonOf(job, redis, cluster), isUnrounded: true };
  const correct = async (database: number, key: Uint8Array): Promise<void> => {
    const [found, copy] = await Promise.all([
      redis.readLarge(database, key),
      cluster.readLarge(database, key),
    ]);
    if (found === undefined || (await compareFound(found, copy, comparison)) === undefined) return;
    if (found instanceof Refusal || !("open" in found)) {
      const reason = `the copy may differ: ${found instanceof Refusal ? found.message : "DUMP has failed"}`;
      return job.omissions.add("unchecked", { keyspace: keyspaceOf(database), key }, reason);
    }
    const units = [unitOfValue(database, wordsOf("DEL", key))];
    for (const args of commandsOfValue(key, found.open, found.deadlineMs))
      if (units.push(unitOfValue(database, args)) === UNITS_PER_ROUND) await apply(units.splice(0));
    await apply(units);
  };
  for (const database of await redis.databases())
    for await (const keys of redis.scan(database, KEY_TYPE_ROWS[type].redisName))
      for (const key of keys) if (hasIncludedName(job, key)) await correct(database, key);
}
