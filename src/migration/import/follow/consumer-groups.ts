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
import { isRejection, settled } from "../../retries.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import type { Applier } from "./applier.ts";
import type { Source } from "./source.ts";
import type { Target } from "./target.ts";
import { type Unit, unitOfValue, type Words, wordsOf } from "./units.ts";

export interface StreamGroups {
  readonly database: number;
  readonly key: Uint8Array;
  /** They omit the pending entries that were delivered exactly once. */
  readonly groups: readonly RdbGroup[];
}

type PendingRow = readonly [id: Uint8Array, owner: Uint8Array, idleMs: unknown, deliveries: unknown];

const STREAMS_AT_ONCE = 100;
const PAGE_ENTRIES = 100;
/** The errors for a stream that has expired since it was found. */
const EXPIRED = /^(ERR no such key|NOGROUP)/;

/** Finds the streams of the source that have consumer groups. */
export async function readConsumerGroups(job: Job, source: Source): Promise<StreamGroups[]> {
  using redis = await RedisStore.open(job, source);
  const found: StreamGroups[] = [];
  const read = async (database: number, key: Uint8Array): Promise<void> => {
    const groups = await redis.consumerGroups(database, key).catch((error) => {
      if (!(error instanceof Refusal)) throw error;
      if (EXPIRED.test(error.message)) return [];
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
  const list = <Row>(...words: readonly (string | number | Uint8Array)[]): Promise<Row[]> =>
    ask<Row[]>(...words).catch((error) => {
      if (isRejection(error) && EXPIRED.test(error.message)) return [];
      throw error;
    });
  if ((await ask("TYPE", key)) !== "stream") return;
  // What a client has done to the copy must stay, so that the comparison reports it.
  const isShared = target.doubts.has("foreignWrites");
  const positions = new Map(
    (isShared ? await list<Map<Uint8Array, unknown>>("XINFO", "GROUPS", key) : []).map((group) => [
      nameOfBytes(field(group, "name")),
      nameOfBytes(field(group, "last-delivered-id")),
    ]),
  );
  for (const { name, lastId, entriesRead, consumers } of groups) {
    if (isShared && positions.get(nameOfBytes(name)) !== formatId(lastId)) continue;
    yield wordsOf("XGROUP", "SETID", key, name, formatId(lastId), "ENTRIESREAD", entriesRead);
    for (const consumer of consumers) yield wordsOf("XGROUP", "CREATECONSUMER", key, name, consumer.name);
    const listed = new Map(
      consumers.flatMap(({ name: consumer, pending }) =>
        [...pending].map((entry) => [formatId(entry.id), { ...entry, consumer }] as const),
      ),
    );
    const claimsOf = async ([id, owner, , copied]: PendingRow): Promise<Words[]> => {
      const text = nameOfBytes(id);
      const { deliveries = 1, deliveredMs, consumer = owner } = listed.get(text) ?? {};
      const count = Math.min(Number(copied), Number.MAX_SAFE_INTEGER);
      if (count === deliveries || (isShared && (count > deliveries || !equalBytes(owner, consumer))))
        return [];
      const time = deliveredMs === undefined ? [] : ["TIME", deliveredMs];
      // XCLAIM would remove a deleted entry from the pending ones.
      if ((await list("XRANGE", key, id, id)).length > 0)
        return [wordsOf("XCLAIM", key, name, consumer, 0, id, ...time, "RETRYCOUNT", deliveries, "JUSTID")];
      if ((await ask("EXISTS", key)) === 1)
        job.omissions.add(
          "altered",
          { keyspace: keyspaceOf(database), key },
          `the deleted entry ${text} has another delivery count`,
        );
      return [];
    };
    for (let start: string | undefined = "-"; start !== undefined; ) {
      const rows: PendingRow[] = await list("XPENDING", key, name, start, "+", PAGE_ENTRIES);
      yield* (await settled(rows.map(claimsOf))).flat();
      start = rows.length < PAGE_ENTRIES ? undefined : `(${nameOfBytes(rows.at(-1)![0])}`;
    }
  }
}

function withoutFirstDeliveries(group: RdbGroup): RdbGroup {
  const consumers = group.consumers.map((consumer) => ({
    ...consumer,
    pending: [...consumer.pending].filter(({ deliveries }) => deliveries !== 1),
  }));
  return { ...group, consumers };
}
