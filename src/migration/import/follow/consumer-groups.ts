/**
 * Corrects the consumer groups of the copy at the cut-over. Redis tells its replicas neither of a consumer
 * without entries nor of a repeated delivery, and before version 8 not how many entries a group has read.
 */
import { formatId } from "../../../data/stream/id.ts";
import { equalBytes, nameOfBytes } from "../../../lib/bytes.ts";
import type { RdbGroup } from "../../../redis/rdb/value.ts";
import { field } from "../../export/read-stream.ts";
import { Refusal } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import { RedisStore } from "../../mirror/redis-store.ts";
import { hasIncludedName } from "../../mirror/selection.ts";
import { settled } from "../../retries.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import type { Applier } from "./applier.ts";
import type { Source } from "./source.ts";
import type { Target } from "./target.ts";
import { type Unit, unitOfValue, type Words, wordsOf } from "./units.ts";

export interface StreamGroups {
  readonly database: number;
  readonly key: Uint8Array;
  /** They list only the pending entries that were delivered more than once. */
  readonly groups: readonly RdbGroup[];
}

type PendingRow = readonly [id: Uint8Array, owner: Uint8Array, idleMs: unknown, deliveries: unknown];

const STREAMS_AT_ONCE = 100;

/** Finds the streams of the source that have consumer groups. */
export async function readConsumerGroups(job: Job, source: Source): Promise<StreamGroups[]> {
  using redis = await RedisStore.open(job, source);
  const found: StreamGroups[] = [];
  const read = async (database: number, key: Uint8Array): Promise<void> => {
    const groups = await redis.consumerGroups(database, key).catch((error) => {
      if (!(error instanceof Refusal)) throw error;
      // The stream may have expired since the scan.
      if (/^(ERR no such key|NOGROUP)/.test(error.message)) return [];
      throw new JobError(
        "BAD_REQUEST",
        `${source.name} has refused to list consumer groups: ${error.message}`,
      );
    });
    if (groups.length > 0) found.push({ database, key, groups: groups.map(withoutFirstDeliveries) });
  };
  for (const database of await redis.databases())
    for await (const keys of redis.scan(database, "stream"))
      await settled(keys.filter((key) => hasIncludedName(job, key)).map((key) => read(database, key)));
  return found;
}

/** The copy must have exactly the writes that the source had when `streams` were read. */
export async function correctConsumerGroups(
  job: Job,
  target: Target,
  applier: Applier,
  streams: readonly StreamGroups[],
): Promise<void> {
  const unitsOf = async (stream: StreamGroups): Promise<Unit[]> =>
    (await Array.fromAsync(correctionsOf(job, target, stream))).map((args) =>
      unitOfValue(stream.database, args, stream.key),
    );
  for (let at = 0; at < streams.length; at += STREAMS_AT_ONCE)
    await applier.apply((await settled(streams.slice(at, at + STREAMS_AT_ONCE).map(unitsOf))).flat());
}

async function* correctionsOf(
  job: Job,
  target: Target,
  { database, key, groups }: StreamGroups,
): AsyncGenerator<Words, void> {
  const ask = <Reply>(...words: readonly (string | number | Uint8Array)[]): Promise<Reply> =>
    target.run<Reply>(wordsOf(...words), database);
  if ((await ask("TYPE", key)) !== "stream") return;
  // What a client has done to the copy must stay, so that the comparison reports it.
  const isShared = target.doubts.has("foreignWrites");
  const positions = new Map(
    (isShared ? await ask<Map<Uint8Array, unknown>[]>("XINFO", "GROUPS", key) : []).map((group) => [
      nameOfBytes(field(group, "name")),
      nameOfBytes(field(group, "last-delivered-id")),
    ]),
  );
  for (const { name, lastId, entriesRead, consumers } of groups) {
    if (isShared && positions.get(nameOfBytes(name)) !== formatId(lastId)) continue;
    yield wordsOf("XGROUP", "SETID", key, name, formatId(lastId), "ENTRIESREAD", entriesRead);
    for (const { name: consumer, pending } of consumers) {
      yield wordsOf("XGROUP", "CREATECONSUMER", key, name, consumer);
      for (const { id, deliveries, deliveredMs } of pending) {
        const text = formatId(id);
        const [copied] = await ask<PendingRow[]>("XPENDING", key, name, text, text, 1);
        const count = Math.min(Number(copied?.[3]), Number.MAX_SAFE_INTEGER);
        if (count === deliveries) continue;
        if (isShared && (copied === undefined || count > deliveries || !equalBytes(copied[1], consumer)))
          continue;
        // XCLAIM would remove a deleted entry from the pending ones.
        if ((await ask<unknown[]>("XRANGE", key, text, text)).length > 0)
          yield wordsOf(
            "XCLAIM",
            key,
            name,
            consumer,
            0,
            text,
            "TIME",
            deliveredMs,
            "RETRYCOUNT",
            deliveries,
            "JUSTID",
          );
        else
          job.omissions.add(
            "altered",
            { keyspace: keyspaceOf(database), key },
            `the deleted entry ${text} has another delivery count`,
          );
      }
    }
  }
}

function withoutFirstDeliveries(group: RdbGroup): RdbGroup {
  const consumers = group.consumers.map((consumer) => ({
    ...consumer,
    pending: [...consumer.pending].filter(({ deliveries }) => deliveries > 1),
  }));
  return { ...group, consumers };
}
