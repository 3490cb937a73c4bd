/** Reads the keys of one database of a Redis server with SCAN and DUMP. */
import { shorten } from "../../../lib/printable-text.ts";
import { ArraySource, type ByteSource } from "../../../redis/rdb/byte-source.ts";
import { FOOTER_BYTES, isOfValkey } from "../../../redis/rdb/dump-payload.ts";
import { FileSource } from "../../../redis/rdb/file-source.ts";
import { type FoundValue, findValue, MODULE_METADATA } from "../../../redis/rdb/found-value.ts";
import { RdbInput } from "../../../redis/rdb/primitives.ts";
import { isNewerType, RDB_TYPE, RdbError } from "../../../redis/rdb/value.ts";
import type { Item, Value } from "../../items.ts";
import type { Job } from "../../job.ts";
import type { ItemPage } from "../source.ts";
import { valueOfFound } from "./found-items.ts";
import {
  ErrorReply,
  type RedisCommand,
  type RedisLink,
  type RedisReply,
  SpooledReply,
} from "./redis-link.ts";
import { accepted, listOf, textOf } from "./redis-server.ts";
import type { ResumingLink } from "./resuming-link.ts";
import { type NewerKey, scanHashes } from "./scanned-hashes.ts";

/** Redis buffers the payloads of a whole page, so the number of keys follows their size. */
const PAGE_BYTES = 2 * 1024 * 1024;
const PAGE_KEYS_MAX = 1000;
const NO_KEY = -2;

/** `isRedis7`: the server has PEXPIRETIME. The link must have selected the database. */
export async function* scanDatabase(
  reads: ResumingLink,
  keyspace: string | undefined,
  isRedis7: boolean,
  { progress }: Job,
): AsyncGenerator<ItemPage, void> {
  const deadlineCommand = isRedis7 ? "PEXPIRETIME" : "PTTL";
  let pageKeys = 1;
  // Only for its name in errors.
  const { link } = reads;
  reads.send([["SCAN", "0", "COUNT", "1"]]);
  let [scanned] = await reads.receive(1);
  for (let cursor = ""; cursor !== "0"; ) {
    const page = listOf(link, accepted(link, "SCAN", scanned!));
    cursor = textOf(link, page[0]);
    const keys = listOf(link, page[1]).filter((key) => key instanceof Uint8Array);
    if (keys.length < listOf(link, page[1]).length)
      yield [{ kind: "refused", keyspace, reason: "a key is too long" }];
    const commands = keys.flatMap((key): RedisCommand[] => [
      ["DUMP", key],
      [deadlineCommand, key],
    ]);
    reads.send(cursor === "0" ? commands : [...commands, ["SCAN", cursor, "COUNT", `${pageKeys}`]]);

    let itemPage: Item[] = [];
    const newer: NewerKey[] = [];
    let itemBytes = 0;
    let pageBytes = 1;
    for (const key of keys) {
      const [payload, deadline] = (await reads.receive(2)) as [RedisReply, RedisReply];
      const baseMs = isRedis7 ? 0 : reads.sentMs;
      progress.advance(1);
      if (payload instanceof ErrorReply && /^NOPERM .* to access /.test(payload.text)) {
        itemPage.push({ kind: "refused", keyspace, key, reason: shorten(payload.text) });
        continue;
      }
      accepted(link, "DUMP", payload);
      const time = accepted(link, deadlineCommand, deadline);
      if (typeof time !== "number") throw link.unexpected();
      if (payload === null || time === NO_KEY) continue;
      const source = sourceOf(link, payload);
      itemBytes += source.remaining;
      pageBytes += source.remaining;
      const found = findInPayload(source);
      const expiresAtMs = time < 0 ? undefined : baseMs + time;
      const value = typeof found === "object" ? valueOrReason(found) : found;
      if (typeof value === "number") newer.push({ keyspace, key, expiresAtMs, type: value });
      else if (typeof value === "string") itemPage.push({ kind: "refused", keyspace, key, reason: value });
      else itemPage.push({ kind: "key", keyspace, key, value, expiresAtMs });
      // A spooled payload is larger than this, so the importer reads it before the next one arrives.
      if (itemBytes < PAGE_BYTES) continue;
      yield itemPage;
      itemPage = [];
      itemBytes = 0;
    }
    yield itemPage;
    if (cursor !== "0") [scanned] = await reads.receive(1);
    if (newer.length > 0) yield await scanHashes(reads, newer);
    const fitting = Math.ceil((PAGE_BYTES * Math.max(1, keys.length)) / pageBytes);
    pageKeys = Math.min(fitting, 2 * pageKeys, PAGE_KEYS_MAX);
  }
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

function valueOrReason(found: FoundValue): Value | string {
  try {
    return valueOfFound(found);
  } catch (error) {
    return reasonOf(error);
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof RdbError)) throw error;
  return error.message;
}
