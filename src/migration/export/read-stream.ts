/** Reads a stream with its consumer groups. */
import { compareIds, parseId, type StreamId } from "../../data/stream/id.ts";
import type { Producer, Settings } from "../../data/stream/producers.ts";
import { equalBytes, fromUtf8, nameOfBytes } from "../../lib/bytes.ts";
import type {
  RdbGroup,
  RdbIdempotence,
  RdbPending,
  RdbStream,
  RdbStreamState,
} from "../../redis/rdb/value.ts";
import type { Collection, Value } from "../items.ts";
import type { Job } from "../job.ts";
import { isRejection, retrying } from "../retries.ts";
import { type CommandSender, streamEntries } from "../stream-entries.ts";

/** A map of XINFO. */
type Info = Map<Uint8Array, unknown>;
type PendingRow = [id: Uint8Array, owner: Uint8Array, ms: number, deliveries: number];
type ProducerRow = [name: Uint8Array, records: [message: Uint8Array, id: Uint8Array][]];

/** The error of XINFO for a missing key. */
export const NO_STREAM = "ERR no such key";

const PENDING_PAGE = 5000;
const CLOCK_ERROR_MS_MAX = 5000;

/** DUMP omits when a consumer was last active. */
export async function withActiveTimes(
  job: Job,
  client: CommandSender,
  key: Uint8Array,
  stream: RdbStream,
): Promise<Value> {
  const elements = [...stream.elements];
  let state = stream.state();
  if (state.groups.some(({ consumers }) => consumers.length > 0)) {
    const times = new Map<string, Map<string, number>>();
    const info = await describe(job, client, key).catch(ignoring(NO_STREAM, "WRONGTYPE"));
    for (const group of info === undefined ? [] : field<Info[]>(info, "groups")) {
      const consumers = field<Info[]>(group, "consumers").map(consumerOf);
      times.set(
        nameOfBytes(field(group, "name")),
        new Map(consumers.map(({ name, activeMs }) => [nameOfBytes(name), activeMs])),
      );
    }
    const groups = state.groups.map((group) => ({
      ...group,
      consumers: group.consumers.map((consumer) => ({
        ...consumer,
        activeMs: times.get(nameOfBytes(group.name))?.get(nameOfBytes(consumer.name)) ?? consumer.activeMs,
      })),
    }));
    state = { ...state, groups };
  }
  const parts = async function* (): AsyncGenerator<Collection, void> {
    yield { type: "stream", elements, state: () => state };
  };
  return { type: "parts", parts: parts() };
}

/**
 * Reads the groups first, and leaves out later entries. So a consumer may get an entry again, but misses
 * none.
 */
export async function* streamParts(
  job: Job,
  client: CommandSender,
  key: Uint8Array,
  count: number,
): AsyncGenerator<Collection, void> {
  const info = await describe(job, client, key);
  const groups: RdbGroup[] = [];
  for (const described of field<Info[]>(info, "groups")) {
    const group = await readGroup(job, client, key, described).catch(ignoring("NOGROUP"));
    if (group !== undefined) groups.push(group);
  }
  const lastId = parseId(field(info, "last-generated-id"))!;
  const state: RdbStreamState = {
    lastId,
    maxDeletedId: parseId(field(info, "max-deleted-entry-id"))!,
    entriesAdded: Number(field(info, "entries-added")),
    groups,
    idempotence: await readIdempotence(job, client, key, info, lastId),
  };
  let length = 0;
  for await (const elements of streamEntries(job, client, key, state.lastId, count)) {
    length += elements.length;
    yield { type: "stream", elements, state: () => state };
  }
  // If a client has replaced the stream, the counter of the former one may be too low for the entries.
  const entriesAdded = Math.max(state.entriesAdded, length);
  yield { type: "stream", elements: [], state: () => ({ ...state, entriesAdded }) };
}

/** Whether `error` is a Redis error that begins with this text. */
export function isReply(error: unknown, start: string): boolean {
  return isRejection(error) && error.message.startsWith(start);
}

/** For requests about something that a client may have removed meanwhile. */
function ignoring(...starts: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!starts.some((start) => isReply(error, start))) throw error;
    return undefined;
  };
}

function describe(job: Job, client: CommandSender, key: Uint8Array): Promise<Info> {
  return retrying(job, () => client.commandBytes<Info>(["XINFO", "STREAM", key, "FULL", "COUNT", 1]));
}

/** The settings in a reply to XINFO STREAM; `undefined`: it has none. */
export function settingsOf(numberOf: (name: string) => number | undefined): Settings | undefined {
  const names = ["idmp-duration", "idmp-maxsize", "iids-added", "iids-duplicates"];
  const [durationSeconds, recordsMax = 0, added = 0, duplicates = 0] = names.map(numberOf);
  return durationSeconds === undefined ? undefined : { durationSeconds, recordsMax, added, duplicates };
}

/** Leaves out the records of entries after `lastId`, which would keep a producer from adding them again. */
async function readIdempotence(
  job: Job,
  client: CommandSender,
  key: Uint8Array,
  info: Info,
  lastId: StreamId,
): Promise<RdbIdempotence | undefined> {
  const fields = new Map(Array.from(info, ([name, value]) => [fromUtf8(name), value]));
  const settings = settingsOf((name) => fields.get(name) as number | undefined);
  if (settings === undefined) return undefined;
  const producers: Producer[] = [];
  for (;;) {
    const command = ["XINFO", "STREAM", key, "PRODUCERS", producers.at(-1)?.name ?? ""];
    const page = await retrying(job, () => client.commandBytes<ProducerRow[]>(command));
    if (page.length === 0) return { ...settings, producers };
    for (const [name, pairs] of page) {
      const records = pairs.map(([message, id]) => ({ name: message, id: parseId(id)! }));
      producers.push({ name, records: records.filter(({ id }) => compareIds(id, lastId) <= 0) });
    }
  }
}

async function readGroup(job: Job, client: CommandSender, key: Uint8Array, info: Info): Promise<RdbGroup> {
  const name = field<Uint8Array>(info, "name");
  const lastId = field<Uint8Array>(info, "last-delivered-id");
  const consumers = new Map(
    field<Info[]>(info, "consumers")
      .map(consumerOf)
      .map((one) => [nameOfBytes(one.name), one]),
  );
  // XPENDING has only idle times. Each page begins with an entry whose delivery time is known, which gives
  // the node's exact time.
  let [known] = field<PendingRow[]>(info, "pending");
  for (let isFirst = true; known !== undefined; isFirst = false) {
    const [start, , startMs]: PendingRow = known;
    const rows = await retrying(job, () =>
      client.commandBytes<PendingRow[]>(["XPENDING", key, name, start, "+", PENDING_PAGE]),
    );
    const wallMs = job.env.clock.wallMs();
    const derivedMs = startMs + (rows[0]?.[2] ?? 0);
    const nowMs = Math.abs(derivedMs - wallMs) < CLOCK_ERROR_MS_MAX ? derivedMs : wallMs;
    for (const [id, owner, idleMs, deliveries] of rows) {
      known = [id, owner, Math.max(0, nowMs - idleMs), deliveries];
      if (!isFirst && equalBytes(id, start)) continue;
      if (!consumers.has(nameOfBytes(owner)))
        consumers.set(nameOfBytes(owner), { name: owner, seenMs: nowMs, activeMs: nowMs, pending: [] });
      consumers
        .get(nameOfBytes(owner))!
        .pending.push({ id: parseId(id)!, deliveredMs: known[2], deliveries: Number(deliveries) });
    }
    if (rows.length < PENDING_PAGE) break;
  }
  return {
    name,
    lastId: parseId(lastId)!,
    entriesRead: Number(field(info, "entries-read") ?? -1),
    consumers: [...consumers.values()],
  };
}

function consumerOf(info: Info) {
  return {
    name: field<Uint8Array>(info, "name"),
    seenMs: field<number>(info, "seen-time"),
    activeMs: field<number>(info, "active-time"),
    pending: [] as RdbPending[],
  };
}

export function field<Value>(info: Info, name: string): Value {
  for (const [key, value] of info) if (fromUtf8(key) === name) return value as Value;
  throw new Error(`the reply has no field ${name}`);
}
