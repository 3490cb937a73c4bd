/** Reads the keys of one database of a Redis server with SCAN and DUMP. */
import { KEY_TYPE_ROWS } from "../../../../protocol/key-types.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { ArraySource, type ByteSource } from "../../../redis/rdb/byte-source.ts";
import { FOOTER_BYTES, isOfValkey } from "../../../redis/rdb/dump-payload.ts";
import { FileSource } from "../../../redis/rdb/file-source.ts";
import {
  type FoundValue,
  findValue,
  MODULE_METADATA,
  openValue,
  typeNameOf,
} from "../../../redis/rdb/found-value.ts";
import { RdbInput } from "../../../redis/rdb/primitives.ts";
import { isNewerType, RDB_TYPE, type RdbChunks, RdbError } from "../../../redis/rdb/value.ts";
import { unknownType } from "../../../redis/rdb/value-skipper.ts";
import { SeenMembers } from "../../export/seen-members.ts";
import { type Item, type KeyItem, Refusal, type RefusedItem, type Value } from "../../items.ts";
import type { Job } from "../../job.ts";
import type { ItemPage } from "../source.ts";
import { valueOfFound } from "./found-items.ts";
import { mayHideAttributes, problemOfAttributes } from "./hidden-attributes.ts";
import {
  ErrorReply,
  type RedisCommand,
  type RedisLink,
  type RedisReply,
  SpooledReply,
} from "./redis-link.ts";
import { accepted, listOf, textOf } from "./redis-server.ts";
import type { ResumingLink } from "./resuming-link.ts";
import { withRules } from "./series-rules.ts";
import type { SourceChecksum } from "./source-checksum.ts";
import { readByType } from "./typed-reads.ts";

/** One database. The link must have selected it. */
export interface Scan {
  readonly job: Job;
  readonly reads: ResumingLink;
  readonly keyspace: string | undefined;
  readonly hasExactDeadlines: boolean;
  /** Takes each key that the scan reads. */
  readonly checksum?: SourceChecksum | undefined;
}

/** A key that DUMP could not read, and the reason. */
type Undumped = readonly [
  place: Pick<KeyItem, "keyspace" | "key" | "expiresAtMs" | "deadlineKind">,
  problem: string,
];

/** A time series waits until the link is idle. A spooled payload is lost by then. */
type Series = readonly [place: Undumped[0], found: FoundValue | undefined];

/** Redis buffers the payloads of a whole page, so the number of keys follows their size. */
const PAGE_BYTES = 2 * 1024 * 1024;
const PAGE_KEYS_MAX = 1000;
/** The sizes of keys without a payload are unknown, so fewer of them are read at a time. */
const UNDUMPED_KEYS_MAX = 100;
/** When its table shrinks, Redis repeats some of the keys that SCAN has returned last. */
const RECENT_KEYS = 100_000;
/** The reply to PTTL and PEXPIRETIME for a missing key. */
export const NO_KEY = -2;
export const OF_ONE_KEY = /^(ERR |WRONGTYPE |NOPERM .* to access )/;
/** The reason in the item of an excluded key. */
export const EXCLUDED = "excluded";

export async function* scanDatabase(scan: Scan): AsyncGenerator<ItemPage, void> {
  const { job, reads, keyspace, hasExactDeadlines, checksum } = scan;
  const deadlineCommand = hasExactDeadlines ? "PEXPIRETIME" : "PTTL";
  const deadlineKind = hasExactDeadlines ? undefined : ("approximate" as const);
  const isNew = repeatFilter();
  let pageKeys = 1;
  // Only for its name in errors.
  const { link } = reads;
  // Kvrocks 2.14 ends the scan if a page ends with the empty key, which comes first.
  let scanned = await reads.call("SCAN", "0", "COUNT", "2");
  for (;;) {
    const { cursor, keys: listed, refused } = await keysOf(scan, scanned);
    const keys = listed.filter(isNew);
    job.progress.advance(refused.length);
    // The times to live come first, so that no slow DUMP lies between `sentMs` and their execution.
    const commands = [deadlineCommand, "DUMP"].flatMap((name) =>
      keys.map((key): RedisCommand => [name, key]),
    );
    reads.send(cursor === "0" ? commands : [...commands, ["SCAN", cursor, "COUNT", `${pageKeys}`]]);
    const deadlines = await reads.receive(keys.length);
    const baseMs = hasExactDeadlines ? 0 : reads.sentMs;

    let itemPage: Item[] = refused;
    const undumped: Undumped[] = [];
    const series: Series[] = [];
    const doubtedSets: Uint8Array[] = [];
    let itemBytes = 0;
    let pageBytes = 1;
    for (const [at, key] of keys.entries()) {
      const [payload] = (await reads.receive(1)) as [RedisReply];
      const deadline = deadlines[at]!;
      job.progress.advance(1);
      if (deadline instanceof ErrorReply && /^(NOPERM .* to access |ERR (?!unknown))/.test(deadline.text)) {
        itemPage.push({ kind: "refused", keyspace, key, reason: shorten(deadline.text) });
        continue;
      }
      const error = errorOfKey(payload);
      if (error === undefined) accepted(link, "DUMP", payload);
      const time = accepted(link, deadlineCommand, deadline);
      if (typeof time !== "number") throw link.unexpected();
      if (payload === null || time === NO_KEY) continue;
      const place = { keyspace, key, expiresAtMs: time < 0 ? undefined : baseMs + time, deadlineKind };
      if (error !== undefined) {
        undumped.push([place, error]);
        continue;
      }
      const source = sourceOf(link, payload);
      itemBytes += source.remaining;
      pageBytes += source.remaining;
      const found = findInPayload(source);
      if (typeof found === "number") undumped.push([place, unknownType(found).message]);
      else if (typeof found === "string") itemPage.push({ kind: "refused", keyspace, key, reason: found });
      else {
        const bytes = payload instanceof Uint8Array ? payload : undefined;
        const added = checksum?.add(place, { open: () => openValue(found) }, bytes);
        if (added !== undefined) await added;
        if (mayHideAttributes(found)) doubtedSets.push(key);
        if (isSeries(found)) series.push([place, bytes && found]);
        else itemPage.push(itemOf(place, () => valueOfFound(found)));
      }
      // A spooled payload is larger than this, so the importer reads it before the next one arrives.
      if (itemBytes < PAGE_BYTES) continue;
      yield itemPage;
      itemPage = [];
      itemBytes = 0;
    }
    yield itemPage;
    if (cursor !== "0") scanned = (await reads.receive(1))[0]!;
    // The link is idle now, so the importer may read further pages of these keys.
    yield* readSeries(scan, series);
    const problems = await Promise.all(doubtedSets.map((key) => problemOfAttributes(reads, key)));
    for (const [at, key] of doubtedSets.entries())
      if (problems[at] !== undefined)
        job.omissions.hold(
          `attributes ${keyspace} ${nameOfBytes(key)}`,
          "altered",
          { keyspace, key },
          problems[at],
        );
    while (undumped.length > 0) {
      const items = undumped.splice(0, UNDUMPED_KEYS_MAX).map((one) => readUndumped(scan, one));
      yield (await Promise.all(items)).flat();
    }
    if (cursor === "0") return;
    const fitting = Math.ceil((PAGE_BYTES * Math.max(1, keys.length)) / pageBytes);
    pageKeys = Math.min(fitting, 2 * pageKeys, PAGE_KEYS_MAX);
  }
}

/** The result tells whether a key is new. It remembers between one and two times `RECENT_KEYS` keys. */
function repeatFilter(): (key: Uint8Array) => boolean {
  let [older, newer] = [new SeenMembers(), new SeenMembers()];
  let count = 0;
  return (key) => {
    if (++count % RECENT_KEYS === 0) [older, newer] = [newer, new SeenMembers()];
    newer.add(key);
    return older.add(key);
  };
}

/** Counts the keys that are not excluded. */
export async function countKeys(scan: Scan): Promise<number> {
  let count = 0;
  let cursor = "0";
  do {
    const page = await keysOf(scan, await scan.reads.call("SCAN", cursor, "COUNT", `${PAGE_KEYS_MAX}`));
    count += page.keys.length;
    scan.job.progress.advance(page.keys.length + page.refused.length);
    cursor = page.cursor;
  } while (cursor !== "0");
  return count;
}

/** Divides the keys of a reply to SCAN. The importer counts an excluded key, and does not report it. */
async function keysOf(
  { job: { exclusions }, reads, keyspace }: Scan,
  scanned: RedisReply,
): Promise<{ cursor: string; keys: Uint8Array[]; refused: RefusedItem[] }> {
  const { link } = reads;
  const [cursor, list] = listOf(link, accepted(link, "SCAN", scanned));
  const all = listOf(link, list).filter((key) => key instanceof Uint8Array);
  const refused: RefusedItem[] = [];
  if (all.length < listOf(link, list).length)
    refused.push({ kind: "refused", keyspace, reason: "a key is too long" });
  reads.send(exclusions?.hasTypes ? all.map((key) => ["TYPE", key]) : []);
  const types = await reads.receive(exclusions?.hasTypes ? all.length : 0);
  const keys = all.filter((key, at) => {
    const reply = types[at];
    const isKnown = reply !== undefined && errorOfKey(reply) === undefined;
    const type = isKnown ? textOf(link, accepted(link, "TYPE", reply)) : undefined;
    if (!exclusions?.hasName(key) && !exclusions?.hasType(type)) return true;
    refused.push({ kind: "refused", keyspace, key, type, reason: EXCLUDED });
    return false;
  });
  return { cursor: textOf(link, cursor), keys, refused };
}

export function isSeries({ type, body }: FoundValue): boolean {
  return (
    type === RDB_TYPE.module &&
    typeNameOf(type, body.range(body.offset, body.offset + body.remaining)) ===
      KEY_TYPE_ROWS.timeseries.redisName
  );
}

async function* readSeries({ job, reads }: Scan, series: readonly Series[]): AsyncGenerator<ItemPage, void> {
  const infos = await Promise.all(series.map(([{ key }]) => reads.call("TS.INFO", key)));
  for (const [at, [place, kept]] of series.entries()) {
    const payload = kept === undefined ? await reads.call("DUMP", place.key) : null;
    const found = payload === null ? kept : findInPayload(sourceOf(reads.link, payload));
    if (typeof found === "object") {
      const linked = withRules(job, place, [reads.link, infos[at]], () => openValue(found) as RdbChunks);
      yield [itemOf(place, linked ?? (() => valueOfFound(found)))];
    } else if (found !== undefined)
      yield [{ kind: "refused", ...place, reason: "the key changed while it was read" }];
  }
}

async function readUndumped({ job, reads, checksum }: Scan, [place, problem]: Undumped): Promise<Item[]> {
  const value = await readByType(reads, job.env.clock, place.key, problem);
  if (value === undefined) return [];
  if (value instanceof Refusal)
    return [{ kind: "refused", keyspace: place.keyspace, key: place.key, reason: value.message }];
  await checksum?.add(place, value);
  return [itemOf(place, () => ("open" in value ? value.open() : { type: "parts", parts: value.pages() }))];
}

/** The text of an error reply after which other commands or other keys may work. */
export function errorOfKey(reply: unknown): string | undefined {
  return reply instanceof ErrorReply && OF_ONE_KEY.test(reply.text) ? shorten(reply.text) : undefined;
}

function sourceOf(link: RedisLink, payload: RedisReply): ByteSource {
  if (payload instanceof SpooledReply) return new FileSource(payload.file, 0, payload.length);
  if (payload instanceof Uint8Array && payload.length > FOOTER_BYTES) return new ArraySource(payload);
  throw link.unexpected();
}

/** The value, the reason why it is left out, or its RDB type if that is newer than this program. */
export function findInPayload(payload: ByteSource): FoundValue | string | number {
  const end = payload.remaining - FOOTER_BYTES;
  const isValkey = isOfValkey(payload.range(end, end + FOOTER_BYTES).bytes(FOOTER_BYTES));
  const source = payload.range(0, end);
  try {
    const type = source.byte();
    if (type === RDB_TYPE.moduleMetadata) return MODULE_METADATA;
    if (isNewerType(type, isValkey)) return type;
    return findValue(new RdbInput(source, Number.POSITIVE_INFINITY), type, isValkey);
  } catch (error) {
    return reasonOf(error);
  }
}

function itemOf({ keyspace, key, expiresAtMs, deadlineKind }: Undumped[0], open: () => Value): Item {
  try {
    return { kind: "key", keyspace, key, value: open(), expiresAtMs, deadlineKind };
  } catch (error) {
    return { kind: "refused", keyspace, key, reason: reasonOf(error) };
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof RdbError)) throw error;
  return error.message;
}
